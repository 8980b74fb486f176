"""Returns, exchanges and reshipments, tested through the real commands and worker."""
