"""The HTTP API: a WSGI application and an OpenAPI document for the operations in `application/api`."""
