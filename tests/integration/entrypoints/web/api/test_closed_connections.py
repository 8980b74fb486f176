"""`Client` when the server or a proxy closes a connection instead of responding."""

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest

from orderwright import AlreadyKnown, Client, OutcomeUnknown, commands
from tests.kit.corpus import document
from tests.kit.faults.proxy import Proxy
from tests.kit.waiting import await_that


@pytest.fixture
def proxy(api):
    with Proxy("127.0.0.1", urlsplit(api.url).port) as proxy:
        yield proxy


@pytest.fixture
def client(api, proxy):
    """A client with an idle connection."""
    with Client.connect(f"http://127.0.0.1:{proxy.port}", token=api.token) as client:
        client.list_orders()
        yield client


def lose_first_response(proxy, call, *, then=Proxy.heal):
    """Return the result of a call whose connection is reset after the server has handled the request."""
    proxy.one_way()
    with ThreadPoolExecutor(1) as thread:
        result = thread.submit(call)
        await_that(lambda: result.done() or any(pair.corrupted for pair in list(proxy._pairs)))
        then(proxy)
        return result.result()


def test_a_query_is_repeated(client, proxy):
    assert lose_first_response(proxy, client.list_orders).items == ()


def test_a_submission_is_repeated(client, proxy):
    assert isinstance(lose_first_response(proxy, lambda: client.submit(document(order_id="1"))), AlreadyKnown)


def test_a_command_with_a_key_is_repeated_and_applied_once(client, proxy):
    command = commands.AdjustStock("MAIN", "keyed", 1, reason="found")
    assert lose_first_response(proxy, lambda: client.execute(command, key="k")).status == "duplicate"


def test_a_command_without_a_key_uses_a_new_connection_and_is_not_repeated(client, proxy):
    command = commands.AdjustStock("MAIN", "unkeyed", 1, reason="found")
    assert client.execute(command).applied
    with pytest.raises(OutcomeUnknown):
        lose_first_response(proxy, lambda: client.execute(command))
    assert proxy.accepted == 3


def test_the_outcome_is_unknown_if_the_repeat_also_fails(client, proxy):
    with pytest.raises(OutcomeUnknown):
        lose_first_response(proxy, lambda: client.submit(document(order_id="2")), then=Proxy.refuse)
