"""The order status page for customers: its signed links, its content and its actions."""
