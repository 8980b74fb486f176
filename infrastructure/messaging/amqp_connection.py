"""A connection to RabbitMQ that declares queues, publishes messages in batches and receives messages.

After sending a batch, the connection waits until RabbitMQ has confirmed every message. After a timeout, the caller must
discard the connection, because confirmations for the failed batch may still arrive.

During a memory or disk alarm, RabbitMQ stops reading from a connection that publishes, and so does not notice if the
client closes it. New connections would accumulate on the node. The publisher therefore keeps a blocked connection,
fails at once while it is blocked, and replaces it when the alarm ends.

With `amqps://`, the client always verifies the server's certificate and hostname. Each new connection reads the
certificate files again, so a renewed certificate takes effect without a restart.

A client tries the nodes of a cluster in random sequence, which spreads clients across the cluster. It tries recently
failed nodes last. All connections in a process share the list of failed nodes. After one connection times out on a
node, the other connections therefore avoid that node.
"""

import select
import socket
import ssl
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from time import monotonic
from urllib.parse import urlsplit

import amqp
from amqp import spec
from kombu.transport import pyamqp

from orderwright.application.pipeline.ports.messaging import BrokerFault, Outbound
from orderwright.application.support.concurrency.close_on_fork import close_on_fork
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.amqp_frame_sanitizer import original_size, tolerant_frames
from orderwright.infrastructure.messaging.connection import (
    DIRECT_REPLY_PREFIX,
    SEND_PAUSES_S,
    TIMEOUTS,
    BrokerConnection,
    BrokerTimeout,
    OnMessage,
    Untyped,
)
from orderwright.infrastructure.messaging.hardening import RawMessage
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.topology import Arguments, queue_arguments

FAILURE_TTL_S = 15.0
ALARM_FIX = "free memory or disk space on the node that `rabbitmq-diagnostics alarms` names"
_X509_CERT_HAS_EXPIRED = 10
ACCESS_FIX = "check the user, password and virtual host in broker_url, and their permissions and limits in RabbitMQ"
NODE_FIX = "check broker_url and `rabbitmqctl cluster_status`, and restart any node that is stopped or frozen"

_failed_at: dict[str, float] = {}


class RawAmqpMessage(pyamqp.Message, RawMessage):
    """A raw message from RabbitMQ."""


class Channel(pyamqp.Channel):
    """A channel that never decodes message bodies.

    The sender chooses the text encoding and could choose a slow one: decoding 32 MB of punycode takes hours.
    """

    Message = RawAmqpMessage

    def __init__(self, *args: Untyped, **kwargs: Untyped) -> None:
        super().__init__(*args, **kwargs, auto_decode=False)


class Connection(pyamqp.Connection):
    """A connection that records why RabbitMQ blocks it. py-amqp does not parse that reason."""

    Channel = Channel
    blocked_reason: str | None = None

    def fileno(self) -> int:
        return int(self.sock.fileno()) if self.connected else -1

    def on_inbound_method(self, channel_id: int, method_sig: Untyped, payload: bytes, content: Untyped) -> Untyped:
        if method_sig == spec.Connection.Blocked:
            self.blocked_reason = bytes(payload[5:]).decode(errors="replace")  # after the method ID and a length byte
        elif method_sig == spec.Connection.Unblocked:
            self.blocked_reason = None
        return super().on_inbound_method(channel_id, method_sig, payload, content)


class Transport(pyamqp.Transport):
    """A transport that exposes its connection during the handshake, so that another thread can interrupt it."""

    latest: Untyped = None

    def Connection(self, **options: Untyped) -> Untyped:  # type: ignore[override]  # noqa: N802 - kombu's name
        self.latest = close_on_fork(Connection(**options))
        return self.latest


class Confirms:
    """Track the unconfirmed, rejected and unroutable messages of a channel.

    This class replaces py-amqp's `confirm_publish` option, which costs one round trip per message and does not check
    which message was confirmed.
    """

    def __init__(self, channel: Untyped) -> None:
        self._last_tag = 0
        self._unconfirmed: dict[int, Outbound] = {}
        self._rejected: list[Outbound] = []
        self.unroutable: set[str] = set()
        channel.events["basic_ack"].add(self._pop_confirmed)
        channel.events["basic_nack"].add(self._on_nack)
        channel.events["basic_return"].add(self._on_return)
        channel.confirm_select()

    def expect(self, message: Outbound) -> None:
        self._last_tag += 1
        self._unconfirmed[self._last_tag] = message

    @property
    def missing(self) -> int:
        return len(self._unconfirmed)

    def pop_failed(self, messages: Sequence[Outbound]) -> list[Outbound]:
        """Return the unroutable and rejected messages of this batch, and reset for the next batch."""
        rejected, self._rejected = self._rejected, []
        unroutable, self.unroutable = self.unroutable, set()
        return [*(message for message in messages if message.queue in unroutable), *rejected]

    def _pop_confirmed(self, tag: int, multiple: bool) -> list[Outbound]:  # noqa: FBT001 - py-amqp passes it so
        tags = [old for old in self._unconfirmed if old <= tag] if multiple else [tag]
        return [self._unconfirmed.pop(old) for old in tags if old in self._unconfirmed]

    def _on_nack(self, tag: int, multiple: bool) -> None:  # noqa: FBT001
        self._rejected += self._pop_confirmed(tag, multiple)

    def _on_return(self, _error: Exception, _exchange: str, routing_key: str, _message: Untyped) -> None:
        self.unroutable.add(routing_key)


class AmqpConnection(BrokerConnection):
    transport_class = Transport

    def __init__(self, settings: BrokerSettings, *, consuming: bool) -> None:
        super().__init__(settings, consuming=consuming)
        self._confirms: Confirms | None = None
        self._unroutable: frozenset[str] = frozenset()
        self._was_blocked = False
        self._interrupted = False
        self._node = settings.nodes[0]

    def options(self) -> dict[str, Untyped]:
        return {
            "read_timeout": self.settings.io_timeout_s,  # otherwise py-amqp waits forever on synchronous methods
            "write_timeout": self.settings.io_timeout_s,
            "socket_settings": {socket.TCP_USER_TIMEOUT: 15_000} if hasattr(socket, "TCP_USER_TIMEOUT") else {},
            "frame_handler": tolerant_frames,
            "client_properties": {"product": "orderwright"},
        }

    def connection_arguments(self, url: str) -> dict[str, Untyped]:
        return {"ssl": tls_options(self.settings, url)} if url.startswith("amqps://") else {}

    def open(self) -> None:
        """Connect to the first node that responds. Stop trying further nodes after twice the connect timeout."""
        deadline = monotonic() + 2 * self.settings.connect_timeout_s
        nodes = connection_order(self.settings.nodes)
        for self._node in nodes:
            try:
                self.open_at(self._node)
                break
            except Exception as error:
                self.mark_node_failed()
                is_fatal = self._interrupted or isinstance(error, amqp.exceptions.AccessRefused)
                if is_fatal or self._node is nodes[-1] or monotonic() >= deadline:
                    if isinstance(error, ssl.SSLError):
                        raise explain_tls_error(error, self._node) from error
                    if isinstance(error, OSError) and not isinstance(error, TIMEOUTS):
                        tried = ", ".join(map(host_and_port, nodes[: nodes.index(self._node) + 1]))
                        raise ConnectionError(
                            f"cannot connect to RabbitMQ at {tried} ({error.strerror or error}); check that it is "
                            "running and that broker_url is correct"
                        ) from error
                    raise
                self.collect()

    def mark_node_failed(self) -> None:
        record_failure(self._node)

    @contextmanager
    def temporary_channel(self) -> Iterator[Untyped]:
        """Open a channel for a request that RabbitMQ may refuse, which resets the channel's state."""
        channel = self.new_channel()
        try:
            yield channel
        except amqp.exceptions.ChannelError:
            channel.close()  # py-amqp has reopened it
            raise
        channel.close()

    @property
    def user(self) -> str | None:
        return urlsplit(self._node).username

    # Failures

    def require_unblocked(self) -> None:
        if not self._was_blocked:
            return
        while self.drain():
            pass
        if self._raw.blocked_reason is None:
            raise ConnectionError("the alarm has ended, but messages from before it may be unconfirmed")
        raise self._alarm()

    def explain(self, error: Exception) -> BrokerFault:
        node = f"RabbitMQ at {host_and_port(self._node)}"
        if self._raw is not None and self._raw.blocked_reason is not None:
            return self._alarm()
        if isinstance(error, (amqp.exceptions.AccessRefused, amqp.exceptions.NotAllowed)):
            return BrokerFault(f"{node} refused access: {error.reply_text}", fix=ACCESS_FIX)
        if isinstance(error, TlsHandshakeError):
            return BrokerFault(str(error), fix=_tls_fix(error.__cause__))
        if isinstance(error, TIMEOUTS):
            causes = "the node is frozen, overloaded or unreachable, or a queue has lost the majority of its replicas"
            return BrokerFault(f"{node} did not respond in time: {causes}", fix=NODE_FIX)
        if isinstance(error, amqp.exceptions.InternalError):
            cause = "a queue may have lost the majority of its replicas"
            return BrokerFault(f"{node} reported {error.reply_text}; {cause}", fix=NODE_FIX)
        return super().explain(error)

    def _alarm(self) -> BrokerFault:
        return BrokerFault(f"the broker blocks publishers: {self._raw.blocked_reason}", fix=ALARM_FIX)

    # Queues

    def declare_one(self, queue: str) -> None:
        """Declare a queue only if it is missing.

        Most RabbitMQ users may not declare queues, and an existing queue must keep the arguments that an operator set.
        """
        if self.depth(queue) is None:
            try:
                self.declare_with(queue, queue_arguments(self.settings, queue))
            except amqp.exceptions.AccessRefused:
                raise BrokerUnavailable(
                    f"queue {queue} is missing and this user may not create it: run `orderwright broker setup` as a "
                    "user with configure permission"
                ) from None

    def declare_with(self, queue: str, arguments: Arguments) -> None:
        with self.temporary_channel() as channel:
            channel.queue_declare(queue=queue, durable=True, auto_delete=False, arguments=arguments)

    def describe_node(self) -> str:
        """Return the product, version and cluster that the node reported during the handshake."""
        server = self._raw.server_properties
        return f"{server.get('product', '?')} {server.get('version', '?')}, cluster {server.get('cluster_name', '?')}"

    def depth(self, queue: str) -> int | None:
        """Return the message count, or None if the queue is missing.

        If access is denied, assume an empty queue. The broker returns a published message if the queue is missing.
        """
        try:
            return self.passive_declare(queue)
        except amqp.exceptions.AccessRefused:
            return 0

    def passive_declare(self, queue: str) -> int | None:
        """Return the message count using a passive declare, or None if the queue is missing.

        May raise `AccessRefused`: RabbitMQ 4.2.6 and 4.3.0 require configure permission, later versions any permission.
        """
        try:
            with self.temporary_channel() as channel:
                response = channel.queue_declare(queue=queue, passive=True)
        except amqp.exceptions.NotFound:
            return None
        except amqp.exceptions.ResourceLocked:  # another connection's exclusive queue, which still accepts messages
            return 0
        return int(response.message_count)

    def count_consumers(self, queues: Sequence[str], instance: str) -> dict[str, int]:
        """Omit the queues that are missing or that this user may not inspect."""
        counts = {}
        for queue in queues:
            with suppress(amqp.exceptions.NotFound, amqp.exceptions.AccessRefused), self.temporary_channel() as channel:
                counts[queue] = int(channel.queue_declare(queue=queue, passive=True).consumer_count)
        return counts

    def drop_one(self, queue: str) -> None:
        with self.temporary_channel() as channel:
            channel.queue_delete(queue)

    # Sending

    def transmit(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        confirms = self._confirms = self._confirms or Confirms(self.channel)
        for message in messages:
            confirms.expect(message)
            self.put(message)
        self.wait_for_confirms(confirms)
        self._unroutable = frozenset(confirms.unroutable)
        rejected = confirms.pop_failed(messages)
        if rejected:
            self._renew_channel()
        return rejected

    def send_replies(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        """Send replies in one batch and return the undelivered ones. Retry rejected but not unroutable messages."""
        direct = {message.queue for message in messages if message.queue.startswith(DIRECT_REPLY_PREFIX)}
        disconnected = {address for address in direct if not self._is_client_connected(address)}
        lost = [message for message in messages if message.queue in disconnected]
        remaining = [message for message in messages if message.queue not in disconnected]
        for pause_s in SEND_PAUSES_S:
            time.sleep(pause_s)
            rejected = self.transmit(remaining)
            lost += [message for message in rejected if message.queue in self._unroutable]
            remaining = [message for message in rejected if message.queue not in self._unroutable]
            if not remaining:
                break
        return [*lost, *remaining]

    def _is_client_connected(self, address: str) -> bool:
        """Check a direct reply-to address, because RabbitMQ silently discards a reply to a client that has left."""
        try:
            return self.depth(address) is not None
        except amqp.exceptions.InternalError:  # RabbitMQ 3.10 closes the connection if the address has an unknown node
            self.collect()
            self._confirms = None
            self.open()
            return False

    def _renew_channel(self) -> None:
        """Replace the channel. After a queue leader fails, a channel can reject messages forever (seen on 3.10)."""
        old, self.channel, self._confirms = self.channel, self.new_channel(), None
        old.close()

    def wait_for_confirms(self, confirms: Confirms) -> None:
        deadline = monotonic() + self.settings.confirm_timeout_s
        with suppress(TimeoutError):
            while confirms.missing and (remaining := deadline - monotonic()) > 0:
                self.transport.drain_events(self._raw, timeout=remaining)
        self._was_blocked = self._raw.blocked_reason is not None
        if not confirms.missing:
            return
        if self._was_blocked:
            raise self._alarm()
        raise BrokerTimeout(f"{confirms.missing} messages not confirmed in {self.settings.confirm_timeout_s:g} s")

    # Receiving

    def fileno(self) -> int:
        return int(self._raw.transport.sock.fileno())

    def drain(self) -> bool:
        """Read available frames up to the end of a message. The timeout applies to a partially received frame.

        py-amqp's `drain_events` is not used, because it blocks after receiving a heartbeat.
        """
        received = False
        while self._is_readable():
            received = True
            if self._raw.blocking_read(timeout=self.settings.io_timeout_s):
                break
        return received

    def _is_readable(self) -> bool:
        sock = self._raw.transport.sock
        if isinstance(sock, ssl.SSLSocket) and sock.pending():
            return True
        poll = select.poll()
        poll.register(sock, select.POLLIN)
        return bool(poll.poll(0))

    def raise_prefetch(self, queue: str, prefetch: int, on_message: OnMessage) -> None:
        """Raise the prefetch count by adding a second consumer.

        The count of an existing consumer cannot change, and cancelling that consumer would requeue its messages.
        """
        if prefetch > 1:
            self._consumers[queue].append(self.consumer(queue, prefetch - 1, on_message))

    def size(self, message: Untyped) -> int:
        return original_size(self._raw, message)

    def deliveries(self, message: Untyped) -> int:
        """Return the quorum queue's delivery count. A sender can forge the header, so ignore it on first delivery."""
        failed = message.headers.get("x-delivery-count")
        if not message.delivery_info.get("redelivered"):
            return 1
        return failed + 1 if isinstance(failed, int) and failed > 0 else 2

    def heartbeat(self) -> None:
        self.transport.heartbeat_check(self._raw)

    # Shutdown

    def close(self) -> None:
        with suppress(Exception):  # the connection is discarded either way
            if self._raw is not None and self._raw.connected and not self._was_blocked:
                self._raw.transport.sock.settimeout(1.0)
                self._raw.close()
        self.collect()

    def collect(self) -> None:
        raw, self._raw = self._raw, None
        if raw is not None:
            raw.collect()
        self._client = None

    def interrupt(self) -> None:
        self._interrupted = True
        connection = self.transport.latest if self.transport is not None else None
        transport = getattr(connection, "_transport", None)
        sock = getattr(transport, "sock", None)
        if sock is not None:
            with suppress(OSError):  # already closed
                sock.shutdown(socket.SHUT_RDWR)


class TlsHandshakeError(ConnectionError):
    """The TLS handshake with the broker failed. No credentials or messages were sent."""


def tls_options(settings: BrokerSettings, url: str) -> dict[str, Untyped]:
    """Return py-amqp's SSL options. It verifies the hostname only if `server_hostname` is set."""
    return {
        "cert_reqs": ssl.CERT_REQUIRED,
        "server_hostname": urlsplit(url).hostname,
        "ca_certs": None if settings.ca is None else str(settings.ca),
        "certfile": None if settings.certificate is None else str(settings.certificate),
        "keyfile": None if settings.key is None else str(settings.key),
    }


def host_and_port(url: str) -> str:
    """Return the host and port of a URL, without credentials."""
    return urlsplit(url).netloc.rpartition("@")[2]


def explain_tls_error(error: ssl.SSLError, url: str) -> TlsHandshakeError:
    """Convert an SSL error into one that tells the operator what to check."""
    address = host_and_port(url)
    if isinstance(error, ssl.SSLCertVerificationError):
        advice = "Renew it" if error.verify_code == _X509_CERT_HAS_EXPIRED else "Check the host and broker_ca"
        return TlsHandshakeError(f"cannot verify the broker certificate of {address}: {error.verify_message}. {advice}")
    return TlsHandshakeError(
        f"{address}: TLS handshake failed ({error.reason}): check the TLS port and whether broker_cert is required"
    )


def _tls_fix(error: BaseException | None) -> str:
    if not isinstance(error, ssl.SSLCertVerificationError):
        return "check the TLS port in broker_url, and that broker_cert has not expired and is trusted by the broker"
    if error.verify_code == _X509_CERT_HAS_EXPIRED:
        return "renew the broker's certificate, or the CA certificate in broker_ca if that one has expired"
    return "check that the broker's certificate is valid for the host in broker_url, and that broker_ca has its issuer"


def connection_order(nodes: Sequence[str]) -> list[str]:
    """Return all nodes in connection order, with the most recently failed one last."""
    cutoff = monotonic() - FAILURE_TTL_S
    shuffled = default_rng.sample(nodes, len(nodes))
    return sorted(shuffled, key=lambda node: failed if (failed := _failed_at.get(node, 0.0)) > cutoff else 0.0)


def record_failure(node: str) -> None:
    _failed_at[node] = monotonic()
