"""Property tests that apply random user actions to one order and to its payment in a fake Stripe account."""
