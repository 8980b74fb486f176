"""A batch ends at its limit of items or of bytes."""

import pytest

from orderwright.application.support.concurrency.batches import batches_by_bytes


@pytest.mark.parametrize(
    ("items", "expected"),
    [
        ([], []),
        ([b"a", b"b", b"c", b"d"], [[b"a", b"b", b"c"], [b"d"]]),
        ([b"ab", b"cd", b"e", b"fgh"], [[b"ab", b"cd"], [b"e", b"fgh"]]),
        ([b"large", b"a", b"large"], [[b"large"], [b"a"], [b"large"]]),
    ],
)
def test_a_batch_exceeds_the_limits_only_with_a_single_large_item(items, expected):
    assert list(batches_by_bytes(items, 3, 4, len)) == expected
