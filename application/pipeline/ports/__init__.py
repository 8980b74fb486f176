"""Interfaces that the adapters in `infrastructure` implement."""
