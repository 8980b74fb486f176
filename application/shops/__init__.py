"""Keep orders and stock in step with a connected online shop."""
