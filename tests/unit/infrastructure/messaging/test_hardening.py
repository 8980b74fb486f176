"""Tests for the messages of Orderwright's channels, and for the `Waker` that consumers use."""

import pickle
import select
import threading
from types import SimpleNamespace

import amqp
import kombu.compression
import pytest
from kombu.exceptions import ContentDisallowed

from orderwright.infrastructure.messaging import amqp_connection, memory_connection, pgmq_transport
from orderwright.infrastructure.sockets.self_pipe import Waker

TRANSPORTS = [amqp_connection, memory_connection, pgmq_transport]


def receive(transport, body, content_type, headers):
    if transport is amqp_connection:
        raw = amqp.Message(body, content_type=content_type, application_headers=headers)
        raw.delivery_info = {"delivery_tag": 1}
    else:
        raw = {"body": body, "content-type": content_type, "headers": headers, "properties": {"delivery_tag": 1}}
    return transport.Channel.Message(raw, channel=SimpleNamespace(decode_body=lambda body, _encoding: body))


@pytest.mark.parametrize("transport", TRANSPORTS)
@pytest.mark.parametrize("name", ["gzip", "bzip2", "lzma"])
def test_nothing_is_decompressed(transport, name) -> None:
    body, method = kombu.compression.compress(b"{}", name)
    message = receive(transport, body, "application/json", {"compression": method})
    assert message.body == body
    assert message.headers == {"compression": method}


@pytest.mark.parametrize("transport", TRANSPORTS)
def test_nothing_is_unpickled_even_if_the_consumer_accepts_pickle(transport) -> None:
    message = receive(transport, pickle.dumps({}), "application/x-python-serialize", {})
    message.accept = {"application/x-python-serialize"}
    with pytest.raises(ContentDisallowed):
        _ = message.payload


def test_waker_coalesces_multiple_calls() -> None:
    waker = Waker()
    threads = [threading.Thread(target=waker.wake) for _ in range(10)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert select.select([waker.fileno()], [], [], 5.0)[0]
    waker.clear()
    assert not select.select([waker.fileno()], [], [], 0.0)[0]
    waker.wake()
    assert select.select([waker.fileno()], [], [], 5.0)[0]
    waker.close()


def test_waking_a_closed_waker_does_not_raise() -> None:
    waker = Waker()
    waker.close()
    waker.wake()
