"""Settings that change while the program runs: who follows them, and how a person changes them."""
