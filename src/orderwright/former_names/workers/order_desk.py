"""Alias of `orderwright.entrypoints.client.order_command_client`."""

from orderwright.entrypoints.client.order_command_client import *
