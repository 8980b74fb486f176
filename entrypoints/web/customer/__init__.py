"""The order status page for customers, as a WSGI application that faces the internet."""
