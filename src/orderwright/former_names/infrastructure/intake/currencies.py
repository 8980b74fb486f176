"""Alias of `orderwright.domain.currencies`."""

from orderwright.domain.currencies import *
