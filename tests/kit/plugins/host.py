"""Pytest plugin that adapts the tests to a machine with a proxy, a low open file limit or no time zone data.

The processes that the tests start inherit each change.
"""

import os
import zoneinfo
from contextlib import suppress

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.process_tuning import raise_open_file_limit
from orderwright.infrastructure.embedded.binaries import find_binaries

OPEN_FILES = 4096  # macOS allows 256 by default, and one test opens 600 sockets


def pytest_configure() -> None:
    bypass_proxy_for_loopback()
    raise_open_file_limit(OPEN_FILES)
    require_time_zone_data()


def bypass_proxy_for_loopback() -> None:
    """Let the tests' HTTP clients reach local servers directly. Downloads still use the proxy."""
    hosts = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    if hosts != "*":  # urllib and curl ignore a wildcard in a list
        hosts = f"127.0.0.1,localhost,{hosts}".rstrip(",")
    os.environ.update(no_proxy=hosts, NO_PROXY=hosts)


def require_time_zone_data() -> None:
    """If the system has no time zone data, use the copy that comes with conda-forge's PostgreSQL."""
    if _has_time_zone_data():
        return
    with suppress(Misconfigured):
        os.environ["PYTHONTZPATH"] = str(find_binaries().directory.resolve().parent / "share" / "zoneinfo")
        zoneinfo.reset_tzpath()
    if not _has_time_zone_data():
        raise pytest.UsageError("The tests need time zone data. Install it, for example with `apt install tzdata`.")


def _has_time_zone_data() -> bool:
    try:
        zoneinfo.ZoneInfo.no_cache("Europe/Berlin")
    except zoneinfo.ZoneInfoNotFoundError:
        return False
    return True
