"""The application layer: use cases and the interfaces (ports) that they need. It depends only on the domain layer.

Its folders are `connectors`, `back_office`, `pipeline` and `support`. Each imports only those after it in this list.
Start with `pipeline`, which is the core.
"""
