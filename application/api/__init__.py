"""The operations and public models that `Client` and the HTTP API share. Start with `operations.py`."""
