"""Tell a worker's steps which provider each service has, and keep that current.

A stored connection needs no request. The worker starts a comparison (`provider_comparison.py`) for a new connection,
and for the first order of each provider that it has not compared yet. A wrong "no", as from a provider that had nothing
to recognize, therefore corrects itself. The comparison runs in a thread, so a silent provider delays only its own jobs.

If a reread credential belongs to another provider, the worker gives up its jobs before it uses that provider, because
it has decided their calls for the former one. For a service whose steps it does not run, a worker takes the provider
of the latest worker that does.
"""

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future, wait
from dataclasses import dataclass, field
from math import inf

from orderwright.application.pipeline.engine.provider_comparison import ProviderComparison
from orderwright.application.pipeline.engine.service_messages import separate_message
from orderwright.application.pipeline.ports.provider_connections import Connection, StoredConnection
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import outside
from orderwright.domain.errors import OrderwrightError, Unavailable
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.providers import CARRIER, FIRST, PAYMENT, CurrentProvider, warehouse_service
from orderwright.domain.process.providers.waiting import has_used

log = get_logger()

WATCHING_STEPS = (Step.ALLOCATE, Step.SHIP, Step.DELIVER, Step.RECOVER)
"""The steps that would notice a change of provider only at their next timer. They are safe to run early."""
WAIT_S = 3.0  # how long a caller waits for a comparison
RETRY_S = 5.0  # the pause after a failed comparison, and the age at which the stored connections are read again
GIVE_UP_S = 120.0  # how long a comparison may run
UNCERTAIN_S = 15.0  # how long a "no" holds if there was no finished call to ask about


@dataclass(slots=True)
class _Comparisons:
    """A worker's comparisons of one connection. `others` has the time until which each "no" holds."""

    others: dict[int, float] = field(default_factory=dict)
    undecided: dict[int, str] = field(default_factory=dict)  # an order of each provider that is still to compare
    running: Future[None] | None = None
    started_at: float = -inf
    error: str = ""
    has_no_predecessor: bool = False  # no other provider has finished a call


class ProviderTracker:
    """`kinds` are the services that the worker calls, such as `warehouse`. Only `admit` is thread-safe."""

    def __init__(self, comparison: ProviderComparison, kinds: Collection[str]) -> None:
        self._comparison = comparison
        self._store = comparison.connections
        self._kinds = kinds
        self._rows: Sequence[StoredConnection] = ()
        self._read_at = -inf
        self._current: Mapping[str, Connection] = {}
        self._in_use: dict[str, Connection] = {}
        self._settled: Mapping[str, Connection] | None = None  # the configured connections, once all are in use
        self._comparisons: dict[tuple[str, Connection], _Comparisons] = {}

    def invalidate(self) -> None:
        """Read the stored connections again at the next `refresh`, because a restore may have lost some."""
        self._read_at = -inf

    def refresh(self, before_change: Callable[[], object] = lambda: None) -> None:
        """Start to use each new connection whose provider is known. Raises `StoreUnavailable`."""
        configured = self._comparison.probe.connections()
        if self._read_at == -inf:
            self._read()
            self._store.make_due([Step.RECOVER])  # orders may wait for this worker's providers
        if configured == self._settled:
            return
        self._settled = None
        self._current = {service: connection for service, connection in configured.items() if self._calls(service)}
        unknown = [item for item in self._current.items() if self._row(*item) is None]
        for service, connection in unknown:
            if not (self._rows_of(service) or self._comparison.can_check_first(service)):
                self._store.add(service, connection, same_as=())
                self._read()
        self._compare([item for item in unknown if self._row(*item) is None])
        for service, connection in self._current.items():
            if connection != self._in_use.get(service) and (row := self._row(service, connection)):
                if service in self._in_use and not self._is_provider_in_use(row):
                    before_change()
                self._record_start(row)
                self._in_use[service] = connection
        if not unknown:
            self._settled = configured

    def for_orders(self, views: Collection[OrderView]) -> Mapping[str, CurrentProvider]:
        """Return the providers by service, or nothing if neither they nor these orders have seen a change."""
        is_unchanged = all(row.provider == FIRST and row.service in self._current for row in self._rows)
        has_history = any(view.process.providers.assigned or view.process.providers.changes for view in views)
        if is_unchanged and not has_history and self._in_use == self._current and PAYMENT in self._current:
            return {}
        if time.monotonic() - self._read_at > RETRY_S:
            self._read()
        self._compare([item for item in self._current.items() if self._note_undecided(*item, views)])
        services = {*self._current, *(row.service for row in self._rows)}
        return {
            service: self._provider(service) for service in sorted(services, key=lambda name: (name != PAYMENT, name))
        }

    def admit(self, request: outside.Request) -> None:
        """Raise `Unavailable` unless the request would reach the provider for which the worker has decided it."""
        configured = self._comparison.probe.connections()
        only_compares = isinstance(request, outside.CompareProviders)
        if configured == self._settled and not only_compares:
            return
        service = _service_of(request)
        connection = configured.get(service)
        if connection is None or (connection == self._in_use.get(service) and not only_compares):
            return
        state = self._state(service, connection)
        if state.undecided or self._row(service, connection) is None:
            running = self._start(service, connection)
            run_blocking(lambda: wait([running], WAIT_S))
            if state.error:
                raise Unavailable(state.error)
        row = self._row(service, connection)
        if not (only_compares or (row and self._is_provider_in_use(row))):
            raise Unavailable("a credential has changed, and may belong to another account")

    def close(self) -> None:
        """Have a worker with a newer provider check the orders again, because this one may have taken their jobs."""
        self._read()
        latest = [rows[-1] for service in self._in_use if (rows := self._rows_of(service))]
        if not all(map(self._is_provider_in_use, latest)):
            self._store.make_due(WATCHING_STEPS)

    # --- the stored connections ---

    def _read(self) -> None:
        self._rows = self._store.all()
        self._settled = None
        self._read_at = time.monotonic()

    def _calls(self, service: str) -> bool:
        return service.partition(":")[0] in self._kinds

    def _rows_of(self, service: str) -> list[StoredConnection]:
        return [row for row in self._rows if row.service == service]

    def _row(self, service: str, connection: Connection) -> StoredConnection | None:
        return next((row for row in self._rows_of(service) if row.fingerprint == connection.fingerprint), None)

    def _is_provider_in_use(self, row: StoredConnection) -> bool:
        in_use = self._row(row.service, self._in_use[row.service]) if row.service in self._in_use else None
        return in_use is not None and in_use.provider == row.provider

    def _record_start(self, row: StoredConnection) -> None:
        latest = self._rows_of(row.service)[-1]
        if latest == row:
            return
        is_change = latest.provider != row.provider
        if is_change:
            self._store.make_due(WATCHING_STEPS)
        self._store.record_start(row.service, row.fingerprint, is_change=is_change)
        self._read()

    def _provider(self, service: str) -> CurrentProvider:
        rows = self._rows_of(service)
        names = {row.number: f"{row.name} (provider {row.provider})" for row in rows}
        others = frozenset(names)
        if connection := self._current.get(service):
            own = self._row(service, connection)
            if own is None or connection != self._in_use.get(service):
                return CurrentProvider(name=connection.name)
            now = time.monotonic()
            others = frozenset(n for n, until in self._state(service, connection).others.items() if now < until)
        elif self._calls(service):
            return CurrentProvider(name="not configured", others=others, names=names, is_configured=False)
        else:
            own = rows[-1]
        same = [row for row in rows if row.provider == own.provider]
        changes = [row.changed_at for row in same if row.changed_at]
        is_first = len(same) == len(rows) or (connection and self._state(service, connection).has_no_predecessor)
        return CurrentProvider(
            name=names[own.number],
            numbers=frozenset(row.number for row in same),
            others=others,
            names=names,
            since=max(changes) if changes and not is_first else None,
        )

    # --- comparisons ---

    def _state(self, service: str, connection: Connection) -> _Comparisons:
        return self._comparisons.setdefault((service, connection), _Comparisons())

    def _note_undecided(self, service: str, connection: Connection, views: Iterable[OrderView]) -> bool:
        """Remember an order of each provider that is still to compare. Return whether a comparison is needed.

        One also confirms a change of the payment gateway, because that changes the meaning of a decline.
        """
        provider = self._provider(service)
        undecided: dict[int, str] = {}
        for view in views:
            providers = view.process.providers
            numbers = {providers.of(service), *(n for (name, _), n in providers.former.items() if name == service)}
            undecided |= {n: view.order_id for n in numbers if not provider.is_decided(n) and has_used(view, service)}
        state = self._state(service, connection)
        state.undecided = state.undecided | undecided
        return bool(undecided) or (service == PAYMENT and provider.since is not None and state.running is None)

    def _compare(self, connections: Iterable[tuple[str, Connection]]) -> None:
        """Start the comparisons that are due. Wait briefly for the new ones, unless their provider has been failing."""
        awaited = []
        for service, connection in connections:
            state = self._state(service, connection)
            earlier = state.running
            if not state.error:
                running = self._start(service, connection)
                awaited += [running] if running is not earlier else []
            elif time.monotonic() - state.started_at > RETRY_S:
                self._start(service, connection)
        if awaited:
            wait(awaited, WAIT_S)
            self._read()  # concurrent comparisons can finish their own reads in any order

    def _start(self, service: str, connection: Connection) -> Future[None]:
        state = self._state(service, connection)
        if state.running and not state.running.done():
            if time.monotonic() - state.started_at < GIVE_UP_S:
                return state.running
            state.error = f"{connection.name} does not answer the lookup of an earlier request"
        state.started_at = time.monotonic()
        running = state.running = Future()
        OwnThread(target=self._run, args=[service, connection, running], name="compare-providers", daemon=True).start()
        return running

    def _run(self, service: str, connection: Connection, done: Future[None]) -> None:
        state = self._state(service, connection)
        undecided = state.undecided
        is_new = self._row(service, connection) is None
        latest = rows[-1].provider if (rows := self._rows_of(service)) else FIRST
        try:
            certain = self._comparison.run(service, connection, undecided.values())
            self._read()
        except Exception as error:  # noqa: BLE001 - a custom adapter can raise anything, with any text
            is_ours = isinstance(error, OrderwrightError)
            cause = separate_message(error)[0] if is_ours else type(error).__name__
            state.error = f"cannot ask {connection.name} whether it is the former provider: {cause}"
            log.warning("cannot compare the providers", service=service, reason=state.error, throttle=True)
        else:
            if is_new and latest in certain:
                log.warning("the provider has changed", service=service, name=connection.name)
            others = dict.fromkeys(undecided, time.monotonic() + UNCERTAIN_S)
            others |= {row.number: inf for row in self._rows_of(service) if row.provider in certain}
            state.others = state.others | others
            state.has_no_predecessor = inf not in state.others.values()
            state.undecided = {}
            state.error = ""
        done.set_result(None)


def _service_of(request: outside.Request) -> str:
    if isinstance(request, outside.CompareProviders):
        return request.service
    if isinstance(request, _PAYMENT_REQUESTS):
        return PAYMENT
    if isinstance(request, _WAREHOUSE_REQUESTS):
        return warehouse_service(request.service_name)
    return CARRIER if isinstance(request, _CARRIER_REQUESTS) else ""


_PAYMENT_REQUESTS = outside.PaymentRequest | outside.ReadPayments | outside.FindLostCalls
_CARRIER_REQUESTS = outside.ParcelRequest | outside.TrackParcel
_WAREHOUSE_REQUESTS = outside.PickRequest | outside.FollowPick
