"""A stateful property test: one order, the fake Stripe, and people who act on both at random."""
