"""Addresses that the tests of custom steps send orders to."""

from orderwright import commands as c

BERGEN = c.Address(name="Ada Lovelace", street="Bryggen 1", city="Bergen", postal_code="5003", country="NO")
VIENNA = c.Address(name="Ada Lovelace", street="Graben 1", city="Wien", postal_code="1010", country="AT")
