"""What Python is told in processes that hold thousands of orders at once: how often to look for garbage."""

import gc


def tune_gc() -> None:
    """None of them is part of a cycle: looking through them cost a seventh of a worker's time, and a quarter of what it takes to read an order."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000, 20, 20)
