"""The tests reach their own servers behind a proxy, and keep the machine's exceptions from it."""

import os
from unittest.mock import patch
from urllib.request import proxy_bypass_environment

import pytest

from tests.kit.plugins.host import bypass_proxy_for_loopback


@pytest.mark.parametrize(
    ("variables", "other_hosts"),
    [
        ({}, []),
        ({"NO_PROXY": "mirror.test"}, ["mirror.test"]),
        ({"no_proxy": "mirror.test", "NO_PROXY": "index.test"}, ["mirror.test"]),
        ({"NO_PROXY": "*"}, ["mirror.test", "index.test"]),
    ],
)
def test_only_loopback_and_the_machines_exceptions_bypass_the_proxy(variables, other_hosts):
    with patch.dict(os.environ, variables, clear=True):
        bypass_proxy_for_loopback()
        direct = list(filter(proxy_bypass_environment, ["127.0.0.1", "localhost", "mirror.test", "index.test"]))
    assert direct == ["127.0.0.1", "localhost", *other_hosts]
