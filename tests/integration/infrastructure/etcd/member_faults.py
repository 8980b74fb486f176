"""Faults that the tests inject into a member of the etcd cluster."""

import sys
from collections.abc import Callable

from tests.kit.servers.etcd import EtcdMember

OUTAGE_S = 15.0
FAULTS: dict[str, Callable[[EtcdMember], None]] = {
    "killed": EtcdMember.kill,
    "frozen": EtcdMember.freeze,
    "cut off": EtcdMember.cut_off,
}


def report(message: str) -> None:
    sys.stdout.write(f"{message}\n")
