"""The transactional outbox: a table of submitted orders in the database of the shop's application."""
