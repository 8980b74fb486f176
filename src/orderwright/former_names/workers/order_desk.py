"""Alias of `orderwright.entrypoints.client.order_desk`."""

from orderwright.entrypoints.client.order_desk import *
