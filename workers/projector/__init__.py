"""The projector, which updates and rebuilds read models from events."""
