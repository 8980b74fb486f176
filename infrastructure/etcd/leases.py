"""Store leases in etcd. A lease is a lock that expires unless its owner renews it.

Each new owner of a lease gets a higher number than the previous owner. This number is the fencing token. The new owner
records its token in PostgreSQL. PostgreSQL then rejects writes with a lower token, so a previous owner can no longer
change data:

1. An etcd transaction acquires the lease. Its revision plus a cluster-wide offset is the token.
2. Before the owner uses the lease, it stores the token in the table `fences`. This write waits until transactions that
   use an older token have ended.
3. Every transaction that the lease protects locks that row and fails unless its token matches.

PostgreSQL accepts each token once. A process whose token is rejected raises the offset, so tokens keep increasing after
etcd is wiped or restored, and after an installation moves its leases to etcd. A process that uses etcd
also respects unexpired PostgreSQL leases.

External services cannot check tokens, so a lease that protects external calls relies on the owner's clock instead.
"""

import json
import math
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from uuid import uuid4

from orderwright.application.pipeline.leases.manager import boot_clock
from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseRow
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.etcd import json_encoding
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.json_encoding import Json, KeyValue, KvResult, absent, equals, put, read
from orderwright.infrastructure.postgres import fencing_tokens
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.fencing_tokens import Fence, FencingTokens
from orderwright.infrastructure.postgres.ownership import CountMembers, Member, Ownership

RELEASE_TIMEOUT_S = 2.0
BATCH_SIZE = 64  # etcd allows at most 128 operations per transaction


@dataclass(slots=True, kw_only=True)
class _OwnedKey:
    """An etcd key that this process owns.

    `changed` is the revision of its last write. `until` is the earliest time at which it can expire, by the local
    clock.
    """

    key: str
    value: bytes
    changed: int
    until: float
    time: timedelta


@dataclass(slots=True, kw_only=True)
class _Owner:
    """A lease owner registered by this process."""

    name: str
    key: _OwnedKey
    lock: threading.Lock = field(default_factory=threading.Lock)


class EtcdLeases:
    """etcd implementation of `LeaseStore`. Thread-safe.

        <prefix>/holders/<id>     a lease owner; exists while the owner keeps renewing
        <prefix>/leases/<name>    a lease; its fencing token is `base` plus the key's creation revision
        <prefix>/base             initialized to the highest fencing token recorded in PostgreSQL

        acquire   create the key if it is absent, then record its token in PostgreSQL; both must succeed
        renew     grant a new etcd lease and move all keys that are still owned to it in a transaction
        release   delete the key if it still has this owner's unique value

    etcd cannot detect that an owner was killed, so no other process takes over before the lease expires. These leases
    can therefore also protect actions outside the database.
    """

    def __init__(self, client: Etcd, fences: FencingTokens, *, clock: Callable[[], float] = boot_clock) -> None:
        self._client = client
        self._fences = fences
        self._clock = clock
        self._base_key = client.key("base")
        self._owners: dict[int, _Owner] = {}
        self._grants: dict[Grant, _OwnedKey] = {}
        self._expiries: dict[int, datetime] = {}

    def register(self, name: str, time: timedelta) -> LeaseOwner:
        """Register a lease owner."""
        requested_at = self._clock()
        lease = self._client.grant(_seconds(time))
        key = self._client.key("holders", f"{lease:x}")
        value = json.dumps({"name": name}).encode()
        result = self._client.transact([absent(key)], [put(key, value, lease=lease)], [read(key)])
        changed = _write_revision(result, key, value)
        if changed is None:
            raise StoreUnavailable("could not register this process in etcd, because its new key is already in use")
        owned = _OwnedKey(key=key, value=value, changed=changed, until=requested_at + time.total_seconds(), time=time)
        self._owners[lease] = _Owner(name=name, key=owned)
        return LeaseOwner(id=lease, epoch=changed)

    def acquire(self, name: str, holder: LeaseOwner, time: timedelta, *, outside: bool = False) -> Grant | None:
        """Acquire a lease. Return None if it is not available."""
        owner = self._owners.get(holder.id)
        if owner is None:
            raise StoreUnavailable("cannot acquire a lease, because this process is no longer registered in etcd")
        key = self._key_of(name)
        requested_at = self._clock()
        current = self._client.transact([], [read(key), read(self._base_key)])
        if any(entry.key == key for entry in current.entries):
            return None
        base = self._base(current)
        fields = {"holder": owner.name, "outside": outside, "since": current.at.isoformat(), "base": base}
        value = json.dumps({**fields, "nonce": uuid4().hex}).encode()
        changed = self._create(owner, key, value, base, time)
        if changed is None:
            return None
        grant = Grant(name=name, holder=holder.id, epoch=base + changed)
        owned = _OwnedKey(key=key, value=value, changed=changed, until=requested_at + time.total_seconds(), time=time)
        is_recorded = self._record_fencing_token(grant, owned)
        return grant if is_recorded else None

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        """Renew an owner's leases. Return their fencing tokens, or None if the owner's registration has expired.

        This method does not use etcd keepalives, because a member that believes it is the leader answers them without a
        quorum. Creating an etcd lease and moving keys to it both need a quorum, so a renewed lease lasts at least its
        full TTL from the request, even if the leader changes.
        """
        owner = self._owners.get(holder.id)
        if owner is None:
            return None
        with owner.lock:
            held = {grant: key for grant, key in self._grants.copy().items() if grant.holder == holder.id}
            renewed = self._move([owner.key, *held.values()], time)
        if owner.key.key not in renewed:
            self.abandon(holder)
            return None
        for grant, key in held.items():
            if key.key not in renewed:
                self._grants.pop(grant, None)
        return frozenset(grant.epoch for grant, key in held.items() if key.key in renewed)

    def is_connected(self, holder: LeaseOwner) -> bool:
        """Return whether the owner's registration is unexpired by the local clock. etcd has no liveness lock."""
        owner = self._owners.get(holder.id)
        return owner is not None and self._clock() < owner.key.until

    def guard(self, transaction: Connection, grant: Grant) -> None:
        """Verify the lease inside an open PostgreSQL transaction. Raises `LeaseLost`.

        The local expiry check is only a precaution: a late write is harmless until another owner acquires the lease.
        """
        key = self._grants.get(grant)
        if key is None or grant.holder not in self._owners or self._clock() >= key.until:
            raise LeaseLost(grant.name, grant.epoch)
        fencing_tokens.guard(transaction, grant, key.time)

    def release(self, grant: Grant) -> bool:
        """Release a lease and return whether it was still held."""
        key = self._grants.pop(grant, None)
        if key is None or self._clock() >= key.until:
            return False
        return self._delete(key)

    def unregister(self, holder: LeaseOwner) -> None:
        """Unregister an owner and release all its leases."""
        owner = self._owners.get(holder.id)
        owned = [grant for grant in self._grants.copy() if grant.holder == holder.id]
        try:
            if owner is not None:
                keys = [owner.key, *(self._grants.pop(grant) for grant in owned)]
                for start in range(0, len(keys), BATCH_SIZE):
                    parts = [json_encoding.nested(_delete_if_owned(key)) for key in keys[start : start + BATCH_SIZE]]
                    self._client.transact([], parts, deadline_s=RELEASE_TIMEOUT_S)
        finally:
            self.abandon(holder)

    def abandon(self, holder: LeaseOwner) -> None:
        """Discard an owner's local state without contacting etcd."""
        self._owners.pop(holder.id, None)
        for grant in [grant for grant in self._grants.copy() if grant.holder == holder.id]:
            self._grants.pop(grant, None)

    def rows(self) -> Sequence[LeaseRow]:
        """List the current leases. etcd deletes expired ones."""
        current = self._client.get_prefix(self._key_of(""))
        leases = {entry.lease for entry in current.entries}
        self._expiries = {lease: self._expiries.get(lease) or self._expiry(lease, current.at) for lease in leases}
        return [self._row(entry, self._expiries[entry.lease]) for entry in current.entries]

    def _create(self, owner: _Owner, key: str, value: bytes, base: int, time: timedelta) -> int | None:
        """Create the key on a new etcd lease, so it gets a full TTL. Return the revision, or None on conflict."""
        lease = self._client.grant(_seconds(time))
        conditions = [absent(key), json_encoding.present(owner.key.key), equals(self._base_key, str(base).encode())]
        result = self._client.transact(conditions, [put(key, value, lease=lease)], [read(key)])
        return _write_revision(result, key, value)

    def _record_fencing_token(self, grant: Grant, key: _OwnedKey) -> bool:
        """Record the fencing token in PostgreSQL. If that fails, release the lease and return False.

        Recording waits for all transactions that use the old token, and PostgreSQL rejects that token afterwards.
        Writes of two owners therefore never interleave, despite clock skew, pauses or network partitions. If etcd lost
        data and issued an old token, this method raises `base` so that the next attempt can succeed.
        """
        self._grants[grant] = key
        try:
            outcome = self._fences.raise_to(grant.name, grant.epoch)
        except BaseException:
            self.release(grant)
            raise
        if outcome is Fence.RAISED:
            return True
        released = self.release(grant)
        if released and outcome is Fence.TOKEN_TOO_OLD:
            self._increase_base()
        return False

    def _base(self, current: KvResult) -> int:
        """Return the offset of the tokens. The first process that finds none in etcd stores it."""
        if current.entries:
            return int(current.entries[0].value)
        value = str(self._fences.token_upper_bound()).encode()
        result = self._client.transact([absent(self._base_key)], [put(self._base_key, value)], [read(self._base_key)])
        return int(result.entries[0].value if result.entries else value)

    def _increase_base(self) -> None:
        """Raise `base` to PostgreSQL's highest token after etcd has lost data and issued an old one."""
        greatest = self._fences.token_upper_bound()
        for entry in self._client.get(self._base_key).entries:
            if int(entry.value) < greatest:
                update = put(self._base_key, str(greatest).encode())
                self._client.transact([json_encoding.unchanged(self._base_key, entry.changed)], [update])

    def _move(self, keys: Sequence[_OwnedKey], time: timedelta) -> set[str]:
        """Move still-owned keys to a new etcd lease and return their names.

        The second pass handles keys that an earlier request had already moved before its response was lost.
        """
        requested_at = self._clock()
        deadline_s = time.total_seconds() / 2
        lease = self._client.grant(_seconds(time), deadline_s=deadline_s)
        renewed: set[str] = set()
        for _ in range(2):
            pending = [key for key in keys if key.key not in renewed]
            for start in range(0, len(pending), BATCH_SIZE):
                batch = pending[start : start + BATCH_SIZE]
                parts = [json_encoding.nested(_move_if_owned(key, lease)) for key in batch]
                result = self._client.transact([], parts, deadline_s=deadline_s)
                for key, part in zip(batch, result.parts, strict=True):
                    key.changed = _last_write(key, part, result)
                    if part.succeeded:
                        renewed.add(key.key)
        for key in keys:
            if key.key in renewed:
                key.until = requested_at + time.total_seconds()
                key.time = time
        return renewed

    def _delete(self, key: _OwnedKey) -> bool:
        """Delete an owned key. The timeout is short: the key expires anyway, and shutdown may release many."""
        is_owned = equals(key.key, key.value)
        result = self._client.transact([is_owned], [json_encoding.delete(key.key)], deadline_s=RELEASE_TIMEOUT_S)
        # If a retry does not find the unexpired key, an earlier attempt must have deleted it.
        return result.succeeded or (result.retried and self._clock() < key.until)

    def _key_of(self, name: str) -> str:
        return self._client.key("leases", name)

    def _expiry(self, lease: int, at: datetime) -> datetime:
        """Query an etcd lease's expiry. It never changes, so `rows`, which is polled twice per second, caches it."""
        return at + timedelta(seconds=self._client.ttl_s(lease))

    def _row(self, entry: KeyValue, expires_at: datetime) -> LeaseRow:
        fields = json.loads(entry.value)
        return LeaseRow(
            name=entry.key.removeprefix(self._key_of("")),
            holder=fields["holder"],
            epoch=fields["base"] + entry.created,
            since=datetime.fromisoformat(fields["since"]),
            expires_at=expires_at,
            outside=fields["outside"],
            beacon=None,
            held=True,
        )


class GuardedEtcdLeases(EtcdLeases):
    """Leases that a new database cannot acquire while another one uses the prefix."""

    def __init__(self, client: Etcd, fences: FencingTokens, ownership: Ownership) -> None:
        super().__init__(client, fences)
        self._ownership = ownership
        self._members: dict[int, Member] = {}

    def register(self, name: str, time: timedelta) -> LeaseOwner:
        with ExitStack() as on_refusal:
            with self._ownership.joining(["leases"], owner_counter(self._client)) as member:
                holder = super().register(name, time)
                on_refusal.callback(self.unregister, holder)
            on_refusal.pop_all()
        self._members[holder.id] = member
        return holder

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        member = self._members.get(holder.id)
        if member and member.must_leave:
            self.abandon(holder)
        return super().renew(holder, time)

    def unregister(self, holder: LeaseOwner) -> None:
        member = self._members.get(holder.id)
        super().unregister(holder)
        if member:
            member.stop(has_unsubscribed=True)

    def abandon(self, holder: LeaseOwner) -> None:
        super().abandon(holder)
        if member := self._members.pop(holder.id, None):
            member.stop(has_unsubscribed=False)


def owner_counter(client: Etcd) -> CountMembers:
    """Return a function that counts the lease owners of all databases under the client's prefix."""
    return lambda _instance: {"leases": len(client.get_prefix(client.key("holders", "")).entries)}


def _seconds(time: timedelta) -> int:
    """Round up to whole seconds. etcd raises a shorter TTL to two seconds."""
    return math.ceil(time.total_seconds())


def _write_revision(result: KvResult, key: str, value: bytes) -> int | None:
    """Return the revision at which this or an earlier attempt wrote the value, or None if none did."""
    if result.succeeded:
        return result.revision
    return next((entry.changed for entry in result.entries if (entry.key, entry.value) == (key, value)), None)


def _last_write(key: _OwnedKey, move: KvResult, transaction: KvResult) -> int:
    """Return the revision at which this owner last wrote the key, after an attempt to move it."""
    if move.succeeded:
        return transaction.revision
    return next((entry.changed for entry in move.entries if entry.value == key.value), key.changed)


def _move_if_owned(key: _OwnedKey, lease: int) -> Json:
    """Build a move that requires an unchanged key, so a delayed duplicate of an old renewal cannot move it back."""
    conditions = [json_encoding.unchanged(key.key, key.changed), equals(key.key, key.value)]
    return json_encoding.if_then(conditions, [put(key.key, key.value, lease=lease)], [read(key.key)])


def _delete_if_owned(key: _OwnedKey) -> Json:
    return json_encoding.if_then([equals(key.key, key.value)], [json_encoding.delete(key.key)])
