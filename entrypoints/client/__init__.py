"""The Python client API: submit orders, and run commands on orders and stock."""
