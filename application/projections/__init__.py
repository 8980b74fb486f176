"""Projections: the code that computes read model rows from events.

Projections do not read the clock or contain SQL, and their results do not depend on how events are batched. The same
code can therefore update, rebuild and verify a read model.
"""
