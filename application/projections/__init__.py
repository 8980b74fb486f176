"""Projections: functions that apply events to read model rows.

They use no SQL and no clock, so updating, rebuilding and verifying a read model all run the same code. A projection
updates the given rows in place and returns those that changed. The result depends only on event order, never on
batching.
"""
