"""Rules and steps for an order's stock: allocation, backorders, promise dates and stock losses."""
