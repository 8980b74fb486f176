"""The API operations and response models that the Python client and the HTTP API share."""
