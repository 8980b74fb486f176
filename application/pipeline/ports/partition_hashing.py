"""Assign orders and stock to partitions by hash, so that several processes can share the work.

An order is hashed by its order ID. Stock is hashed by its warehouse and SKU. The partition number is the first 24 bits
of the SHA-256 hash, modulo the number of partitions. A test checks that `partition_of` agrees with its SQL
equivalent in the migration 0009_partitions.sql. The hash must never change, because all processes and the database use
it to divide work.
"""

import hashlib
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from datetime import timedelta

MAX_PARTITIONS = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionSet:
    """The partitions that a process owns.

    It also handles work from any partition that is overdue by `takeover_after`.
    """

    partitions: int
    owned: AbstractSet[int]
    takeover_after: timedelta


def partition_of(key: str, partitions: int) -> int:
    """Return the partition number for an order ID, or for a warehouse and SKU."""
    digest = hashlib.sha256(key.replace("\\", "/").encode()).digest()
    return int.from_bytes(digest[:3], "big") % partitions
