"""The demo: sample orders, a scenario and the code that runs it."""
