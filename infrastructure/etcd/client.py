"""A minimal etcd client that supports key-value access, transactions, leases and watches.

Reads are linearizable: a read sees every write that completed before the read began.
"""

from collections.abc import Iterator, Sequence

from orderwright.infrastructure.etcd import json_encoding
from orderwright.infrastructure.etcd.connection_settings import EtcdConfig
from orderwright.infrastructure.etcd.json_encoding import Json, KvResult, Reply, int_field, to_base64
from orderwright.infrastructure.etcd.transport import STATUS_PATH, Refused, Transport

NOT_FOUND = 5
DEADLINE_S = 5.0


class Etcd:
    """A thread-safe etcd client. Every call has a deadline and may raise `StoreUnavailable` or `Misconfigured`."""

    def __init__(self, config: EtcdConfig, *, deadline_s: float = DEADLINE_S) -> None:
        self.prefix = config.prefix
        self.deadline_s = deadline_s
        self._transport = Transport(config)

    def key(self, *parts: str) -> str:
        """Build a key under the configured prefix."""
        return "/".join((self.prefix, *parts))

    def get(self, key: str) -> KvResult:
        """Read one key. The result has no entries if the key does not exist."""
        return self._range({"key": to_base64(key)})

    def get_prefix(self, prefix: str, *, limit: int = 0, newest_before: str | None = None) -> KvResult:
        """List keys with a prefix in ascending order, or those before the key `newest_before` in descending order."""
        request: Json = {"key": to_base64(prefix), "range_end": json_encoding.prefix_end(prefix), "limit": str(limit)}
        if newest_before is not None:
            request |= {"range_end": to_base64(newest_before), "sort_order": "DESCEND", "sort_target": "KEY"}
        return self._range(request)

    def transact(
        self,
        compare: Sequence[Json],
        then: Sequence[Json],
        otherwise: Sequence[Json] = (),
        *,
        deadline_s: float | None = None,
    ) -> KvResult:
        """Run `then` if all comparisons hold, else `otherwise`. Must be safe to send twice; see `transport`."""
        body = json_encoding.if_then(compare, then, otherwise)
        return json_encoding.parse_reply(self._call("/v3/kv/txn", body, deadline_s))

    def grant(self, seconds: int, *, deadline_s: float | None = None) -> int:
        """Create a lease with this TTL and return its ID."""
        reply = self._call("/v3/lease/grant", {"TTL": str(seconds)}, deadline_s)
        return int_field(reply.body, "ID")

    def revoke(self, lease: int) -> None:
        """Revoke a lease, deleting the keys attached to it."""
        try:
            self._call("/v3/lease/revoke", {"ID": str(lease)})
        except Refused as error:
            if error.status != NOT_FOUND:
                raise

    def ttl_s(self, lease: int) -> int:
        """Return the remaining TTL of a lease in seconds, or 0 if it has expired."""
        reply = self._call("/v3/lease/timetolive", {"ID": str(lease)})
        return max(0, int_field(reply.body, "TTL"))

    def status(self) -> Json:
        """Return the responding member's local status. Does not require a quorum."""
        return self._call(STATUS_PATH, {}).body

    def alarms(self) -> Sequence[str]:
        """Return the active cluster alarms, such as NOSPACE. Requires a quorum."""
        response = self._call("/v3/maintenance/alarm", {"action": "GET"}).body
        return sorted({str(alarm["alarm"]) for alarm in response.get("alarms", ())})

    def watch(self, key: str, after: int, *, silence_s: float) -> Iterator[int]:
        """Watch a key and yield the revision of each change after revision `after`.

        Stops after `silence_s` without data, if the member disconnects, or if the revision has been compacted. The
        caller should then read the key and watch again.
        """
        request = {"create_request": {"key": to_base64(key), "start_revision": str(after + 1)}}
        for response in self._transport.stream("/v3/watch", request, silence_s=silence_s):
            result = response.get("result", {})
            if "error" in response or result.get("canceled"):
                return
            if result.get("events"):
                yield int_field(result.get("header", {}), "revision")

    def close(self) -> None:
        self._transport.close()

    def _range(self, request: Json) -> KvResult:
        return json_encoding.parse_reply(self._call("/v3/kv/range", request))

    def _call(self, path: str, body: Json, deadline_s: float | None = None) -> Reply:
        return self._transport.call(path, body, deadline_s=min(deadline_s or self.deadline_s, self.deadline_s))


def connect(config: EtcdConfig) -> Etcd:
    """Create a client without connecting."""
    return Etcd(config)
