"""Test that threads can share the queries of a runtime."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier
from types import SimpleNamespace

from orderwright.entrypoints.bootstrap.queries import Queries


def test_runtimes_build_their_queries_independently() -> None:
    """On Python 3.11, `cached_property` has one lock for all instances, and later versions have none."""
    both_connecting = Barrier(2, timeout=10)
    storage = SimpleNamespace(read_models=both_connecting.wait)
    first, second = (Queries(None, storage, None, None, None) for _ in range(2))
    with ThreadPoolExecutor(2) as threads:
        built = list(threads.map(lambda queries: queries.stock, (first, second)))
    assert built[0] is first.stock
    assert built[1] is second.stock
