"""Adapters for the APIs of online shops, one package per platform."""
