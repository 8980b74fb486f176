"""The Python client library: submit, read and change orders, manage stock, and subscribe to events."""
