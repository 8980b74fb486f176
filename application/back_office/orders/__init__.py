"""Commands that cancel, hold, edit and comment on orders, and queries that find and describe orders."""
