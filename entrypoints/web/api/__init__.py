"""The HTTP API: its WSGI application and its OpenAPI document."""
