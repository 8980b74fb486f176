"""Only `localhost` and loopback addresses count as this machine."""

import pytest

from orderwright.application.support.loopback import is_loopback_url


@pytest.mark.parametrize("url", ["http://localhost:8000", "http://127.0.0.2/path", "https://[::1]:8443"])
def test_a_url_of_this_machine_is_loopback(url):
    assert is_loopback_url(url)


@pytest.mark.parametrize("url", ["http://localhost.example", "http://127.0.0.1@shop.example", "http://[::1", ""])
def test_a_similar_or_invalid_url_is_not_loopback(url):
    assert not is_loopback_url(url)
