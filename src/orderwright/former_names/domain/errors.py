"""Alias of `orderwright.domain.errors`. New code should import errors from `orderwright`."""

from orderwright.domain.errors import *
