"""Bring a restored database back in line with the providers."""
