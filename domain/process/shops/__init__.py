"""Rules for orders that an online shop changed after Orderwright imported them."""
