"""Tests for the fault-injecting TCP proxy, on which the chaos tests depend."""

import socket
import threading
import time
from collections.abc import Iterator

import pytest

from tests.kit.faults.proxy import Proxy
from tests.kit.waiting import await_that

pytestmark = pytest.mark.night


@pytest.fixture
def proxy() -> Iterator[Proxy]:
    """Yield a proxy in front of an echo server."""
    server = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=_serve, args=(server,), daemon=True).start()
    with Proxy("127.0.0.1", server.getsockname()[1]) as proxy:
        yield proxy
    server.close()


def _serve(server: socket.socket) -> None:
    while True:
        try:
            connection, _ = server.accept()
        except OSError:
            return
        threading.Thread(target=_echo, args=(connection,), daemon=True).start()


def _echo(connection: socket.socket) -> None:
    with connection:
        try:
            while data := connection.recv(65536):
                connection.sendall(data)
        except OSError:
            return


@pytest.fixture
def client(proxy: Proxy) -> Iterator[socket.socket]:
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=5) as connection:
        yield connection


def round_trip(client: socket.socket, data: bytes = b"hello") -> bytes:
    client.sendall(data)
    return receive(client, len(data))


def receive(client: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size and (chunk := client.recv(size - len(data))):
        data += chunk
    return data


def read_times_out(client: socket.socket, within_s: float = 0.2) -> bool:
    client.settimeout(within_s)
    try:
        return not client.recv(1) and False
    except TimeoutError:
        return True
    finally:
        client.settimeout(5)


def is_reset(client: socket.socket) -> bool:
    try:
        while client.recv(65536):
            pass
    except ConnectionResetError:
        return True
    return False


def is_refused(proxy: Proxy) -> bool:
    """Return whether a new connection is reset, which can happen before `connect` returns."""
    try:
        with socket.create_connection(("127.0.0.1", proxy.port), timeout=5) as new_client:
            return is_reset(new_client)
    except ConnectionResetError:
        return True


def test_forwards_data_unchanged(client: socket.socket) -> None:
    assert round_trip(client) == b"hello"
    assert round_trip(client, bytes(100_000)) == bytes(100_000)


def test_blackhole_holds_data_until_healed(proxy: Proxy, client: socket.socket) -> None:
    proxy.blackhole()
    client.sendall(b"hello")
    assert read_times_out(client)
    proxy.heal()
    assert receive(client, 5) == b"hello"


def test_blackhole_stalls_new_connections(proxy: Proxy) -> None:
    proxy.blackhole()
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=5) as new_client:
        new_client.sendall(b"hello")
        assert read_times_out(new_client)
        proxy.heal()
        assert receive(new_client, 5) == b"hello"


def test_one_way_drops_responses_and_resets_when_healed(proxy: Proxy, client: socket.socket) -> None:
    assert round_trip(client) == b"hello"
    proxy.one_way()
    client.sendall(b"hello")
    assert read_times_out(client)
    proxy.heal()
    assert is_reset(client)


def test_reset_affects_only_open_connections(proxy: Proxy, client: socket.socket) -> None:
    assert round_trip(client) == b"hello"
    assert proxy.reset() == 1
    assert is_reset(client)
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=5) as new_client:
        assert round_trip(new_client) == b"hello"


def test_refuse_resets_new_connections_until_healed(proxy: Proxy) -> None:
    proxy.refuse()
    assert is_refused(proxy)
    proxy.heal()
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=5) as new_client:
        assert round_trip(new_client) == b"hello"


def test_half_close_still_lets_the_client_write(proxy: Proxy, client: socket.socket) -> None:
    assert round_trip(client) == b"hello"
    proxy.half_close()
    assert client.recv(1) == b""
    client.sendall(b"still writing")


def test_cut_after_truncates_a_response(proxy: Proxy, client: socket.socket) -> None:
    proxy.cut_after(3)
    client.sendall(b"hello")
    assert receive(client, 3) == b"hel"
    assert is_reset(client)
    assert proxy.cut == 1


@pytest.mark.parametrize("fault", ["delay", "throttle"])
def test_delay_and_throttle_slow_down_traffic(proxy: Proxy, client: socket.socket, fault: str) -> None:
    if fault == "delay":
        proxy.delay(0.1)
    else:
        proxy.throttle(100)
    started = time.monotonic()
    assert round_trip(client, bytes(20)) == bytes(20)
    assert time.monotonic() - started >= 0.15


def test_closed_connection_is_unregistered(proxy: Proxy, client: socket.socket) -> None:
    assert round_trip(client) == b"hello"
    client.close()
    await_that(lambda: not proxy._pairs, within_s=5)
