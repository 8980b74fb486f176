"""Keep two live databases from sharing one broker's queues or one etcd prefix.

The broker cannot store its owner, because the documented RabbitMQ users may not create anything. A stored ID would not
help either: a copy of the database has the same one, and a recreated database has another. Every user can count a
queue's consumers, however. So each consumer registers in its own database, and a consumer that is not registered there
is foreign. In etcd, the lease owners take the place of the consumers. Both are called members here.

- A member joins only if it finds no foreign ones. It looks again after subscribing and before it handles a message, so
  at most one of two simultaneous newcomers stays. A newcomer never stops a member that has joined.
- Registrations name the running instance of the database, so they are void in a copy. After a restart or failover,
  the running members renew them. A member that cannot renew leaves, which frees the service for a restored database.
- The registration of a killed process, or one from before a failover, may stand for a connection that is still open, or
  hide a foreign member. A joining member or a writer waits until that is clear, and records no refusal.
- An instance that has had a member is the owner, unless it is refused. Only the owner writes without a check.
- An instance without a running member records its refusals, so that it does not take over while the other restarts:

      refused for less than `linger_s`    it saw a process that was exiting, and may join at once
      refused for less than `TTL`         it may have seen a failed host's connections, and waits for another `TTL`
      refused for longer                  it waits for `take_over`
"""

import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta
from time import monotonic, sleep
from typing import Any
from uuid import uuid4

import psycopg
from psycopg.types.json import Jsonb

from orderwright.application.concurrency.backoff import Backoff
from orderwright.application.concurrency.threads import OwnThread
from orderwright.domain.errors import OrderwrightError, StoreUnavailable
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

TTL = timedelta(seconds=60)
"""Longer than RabbitMQ takes to close the connection of a failed host."""
RENEW_INTERVAL_S = 5.0
RETRY_INTERVAL_S = 0.5
"""After a failed renewal. Other processes wait for the first renewal after a failover."""
_SQL = load("ownership")

CountMembers = Callable[[str], Mapping[str, int]]
"""Counts the members of each resource, such as a queue, at the service. The argument is this database's instance."""


class UsedByAnotherDatabase(StoreUnavailable):
    """The broker or etcd prefix belongs to another database."""

    def __init__(self, cause: str, *, fix: str) -> None:
        self.cause = cause
        self.fix = fix
        super().__init__(f"{cause}; {fix}")


class UnconfirmedMembers(UsedByAnotherDatabase):
    """Registrations may explain all members, but only their renewal can show that this database is not a copy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ownership:
    """This database's claim on one service.

    Processes may reach one service at different addresses, but they agree on its `namespace`, such as the virtual
    host. `linger_s` is the time for which the service still counts a member that was killed.
    """

    database: Database
    setting: str
    address: str
    namespace: str
    linger_s: float

    @contextmanager
    def joining(self, resources: Collection[str], count: CountMembers) -> Iterator["Member"]:
        """Register a member, which subscribes in the block. After an error, the caller must unsubscribe it.

        A member without resources is checked, but does not make this database the owner.
        """
        self._check(count, joining=resources)
        member = Member(self, resources)
        member.register(admitted=False)
        try:
            yield member
            self._check(count, joining=resources)
            member.start()
        except Exception:
            member.unregister()
            raise

    def verify(self, count: CountMembers) -> None:
        """Raise `UsedByAnotherDatabase` if a conflict lasts longer than registrations can lag. Writes nothing."""
        self._check_with_retries(count, UsedByAnotherDatabase)

    def require(self, count: CountMembers, *, wait: bool = False) -> bool:
        """Return whether this database is the owner. Raises `UsedByAnotherDatabase` if it must not even write."""
        is_owner, _ = self._claim(self.arguments())
        if not is_owner:
            self._check_with_retries(count, UsedByAnotherDatabase if wait else UnconfirmedMembers)
        return is_owner

    def take_over(self, count: CountMembers) -> None:
        """End a recorded refusal. Raises `UsedByAnotherDatabase` while the service has foreign members."""
        self._check(count, ignore_refusal=True)
        self.database.execute(_SQL["own"], self.arguments())

    def arguments(self) -> dict[str, Any]:
        """Return the arguments that the queries have in common."""
        [(instance,)] = self.database.rows(_SQL["instance"])
        return {
            "instance": instance,
            "address": self.address,
            "namespace": f"{self.setting} {self.namespace}",
            "ttl": TTL,
            "linger": timedelta(seconds=self.linger_s),
        }

    def _claim(self, arguments: Mapping[str, Any]) -> tuple[bool, bool]:
        [(is_owner, is_refused)] = self.database.rows(_SQL["claim"], arguments)
        return is_owner and not is_refused, is_refused

    def _check_with_retries(self, count: CountMembers, retry_on: type[UsedByAnotherDatabase]) -> None:
        backoff = Backoff(within_s=RENEW_INTERVAL_S + self.linger_s)
        while not backoff.is_expired() and not self._claim(self.arguments())[1]:
            with suppress(retry_on):
                return self._check(count)
            sleep(backoff.next_delay())
        return self._check(count)

    def _check(
        self, count: CountMembers, *, joining: Collection[str] | None = None, ignore_refusal: bool = False
    ) -> None:
        arguments = self.arguments()
        counted = Counter(count(arguments["instance"]))  # first, because a member registers before it subscribes
        members = self.database.rows(_SQL["members"], arguments)
        is_owner, is_refused = self._claim(arguments)
        registered: Counter[str] = Counter()
        trusted: Counter[str] = Counter()
        in_use: set[str] = set()
        for counts, is_admitted, is_earlier_release, is_this_instance, is_running in members:
            registered.update(counts)
            if not is_this_instance:
                continue
            if is_earlier_release:
                return
            if is_running or joining is None:
                trusted.update(counts)
            if is_running and is_admitted:
                in_use.update(counts.keys() & counted.keys())
        if counted - trusted:
            counted &= Counter(count(arguments["instance"]))  # a member may have left between the two reads
        conflicts = set(counted - trusted)
        if is_owner and joining is not None and (joining or in_use):
            conflicts &= set(joining) - in_use  # a stray consumer must not keep the owner from adding a process
        separate = f"give each database its own `{self.setting}`"
        unconfirmed = set(registered - trusted)  # these members may have added consumers since their last renewal
        if conflicts - unconfirmed:
            if joining and not in_use:
                self.database.execute(_SQL["refuse"], arguments)
            names = ", ".join(sorted(conflicts)[:3]) + (", ..." if len(conflicts) > 3 else "")
            raise UsedByAnotherDatabase(
                f"processes of another database, or another program, use {self.address} ({names})",
                fix=f"{separate}, or stop those processes",
            )
        if is_refused and not ignore_refusal:
            raise UsedByAnotherDatabase(
                f"another database was using {self.address}, and its processes may only be restarting",
                fix=f"{separate}. If this database replaces the other one, run `orderwright broker setup --take-over`",
            )
        if conflicts:
            raise UnconfirmedMembers(
                f"processes that use {self.address} have not renewed their registration in this database",
                fix=f"after a crash or failover, wait up to a minute. If this database is a copy, {separate}",
            )


class Member:
    """A registration that its own thread renews, so that a slow database does not delay the service's heartbeats."""

    def __init__(self, ownership: Ownership, resources: Collection[str]) -> None:
        self._ownership = ownership
        self._id = uuid4()
        self._counts = Counter(resources)
        self._is_counted = bool(resources)
        self._renewed_at = monotonic()
        self._stopping = threading.Event()

    @property
    def must_leave(self) -> bool:
        """Whether the registration could expire before the service notices that the member has left."""
        return monotonic() - self._renewed_at > TTL.total_seconds() / 2

    def report(self, counts: Mapping[str, int]) -> None:
        """Keep the highest count of each resource, because RabbitMQ counts a cancelled consumer that holds messages."""
        self._counts = self._counts | Counter(counts)

    def register(self, *, admitted: bool) -> None:
        arguments = self._ownership.arguments() | {"id": self._id, "counts": Jsonb(self._counts), "admitted": admitted}
        self._ownership.database.execute(_SQL["register"], arguments)
        if admitted and self._is_counted:
            self._ownership.database.execute(_SQL["own"], arguments)
        self._renewed_at = monotonic()

    def unregister(self) -> None:
        with suppress(OrderwrightError, psycopg.Error):  # the registration expires anyway
            self._ownership.database.execute(_SQL["unregister"], {"id": self._id})

    def start(self) -> None:
        self.register(admitted=True)
        OwnThread(target=self._renew, name="ownership", daemon=True).start()

    def stop(self, *, has_unsubscribed: bool) -> None:
        """Stop renewing. After a lost connection, the service may still count the member, so it stays registered."""
        self._stopping.set()
        if has_unsubscribed:
            cleanup = OwnThread(target=self.unregister, name="ownership", daemon=True)
            cleanup.start()
            cleanup.join(0.5)  # an unresponsive database must not delay the shutdown

    def _renew(self) -> None:
        delay_s = RENEW_INTERVAL_S
        while not self._stopping.wait(delay_s) and not self.must_leave:
            try:
                self.register(admitted=True)
                delay_s = RENEW_INTERVAL_S
            except (OrderwrightError, psycopg.Error):  # a lasting fault leads to `must_leave`
                delay_s = RETRY_INTERVAL_S
