"""A shop's program and the two ways in for its orders: through the database or through the broker."""
