"""Commands for receipts, counts, expected deliveries and transfers, and queries for stock and promise dates."""
