"""Alias of `orderwright.entrypoints.cli`."""

from orderwright.entrypoints.cli import *
