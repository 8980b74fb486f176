"""Rules and steps for an order's stock: allocation, backorders, reservations, promise dates and stock losses."""
