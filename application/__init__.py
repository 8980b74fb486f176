"""The application layer: use cases and the interfaces (ports) that they need. It depends only on the domain layer."""
