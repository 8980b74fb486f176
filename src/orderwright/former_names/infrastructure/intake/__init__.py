"""Alias of `orderwright.application.submission`."""

from orderwright.application.submission import *
