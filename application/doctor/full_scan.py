"""What only a reading of every event can show: that each can be read back, that streams have no holes, that books agree."""

from collections.abc import Callable, Iterator, Mapping, Sequence

from orderwright.application.doctor import snapshots
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.diagnosis import OrderDiagnosis
from orderwright.application.ports.store import Reader
from orderwright.application.projections.read_models import Difference
from orderwright.application.reconcile.stock import compare_goods
from orderwright.domain.errors import OrderwrightError, Poison
from orderwright.domain.keys import decode_id, in_a_shell

PAGE = 1000
Progress = Callable[[int, int], object]


def examine(
    store: Reader,
    stock: snapshots.Snapshots,
    diagnosis: OrderDiagnosis,
    verify_read_models: Callable[[], Sequence[Difference]],
    on_progress: Progress,
) -> Iterator[Finding]:
    """Every event, every stream, every reservation, every row of the read models."""
    unreadable = _first_unreadable(store, on_progress)
    if unreadable is not None:
        yield unreadable
        return
    yield Finding(check="events", state="ok", why="every event can be read back", promise="P4")
    yield _streams(diagnosis.broken_streams())
    yield _tracking(diagnosis.shared_tracking())
    yield _goods(store, on_progress)
    yield snapshots.examine(stock)
    yield _read_models(verify_read_models())


def _first_unreadable(store: Reader, on_progress: Progress) -> Finding | None:
    position = 0
    mark = store.low_water_mark()
    while position < mark:
        try:
            page = store.read_all(after=position, up_to=mark, limit=PAGE)
        except Poison as error:
            return _unreadable(store, position, error)
        if not page:
            return None
        position = page[-1].position
        on_progress(position, mark)
    return None


def _unreadable(store: Reader, position: int, error: OrderwrightError) -> Finding:
    """Which event of the page it is."""
    try:
        while page := store.read_all(after=position, limit=1):
            position = page[-1].position
    except Poison as damage:
        error = damage
    return Finding(
        check="events",
        state="fail",
        why=f"the first event after position {position} cannot be read: {error}",
        fix="restore that row from a backup, or run the version that wrote it",
        promise="P4",
    )


def _streams(broken: Sequence[str]) -> Finding:
    if broken:
        why = f"versions are missing or doubled in {', '.join(map(decode_id, broken))}"
        fix = "somebody wrote to the events table by hand: restore it from a backup"
        return Finding(check="streams", state="fail", why=why, fix=fix, promise="P15")
    return Finding(check="streams", state="ok", why="every stream is numbered without a hole", promise="P15")


def _tracking(shared: Mapping[str, Sequence[str]]) -> Finding:
    """Carriers use numbers again after months, so a number that comes twice is a question and not an error in itself."""
    if shared:
        number, parcels = next(iter(shared.items()))
        why = f"the carrier gave out {number} for {' and '.join(map(decode_id, parcels))}"
        fix = f"orderwright orders hold {in_a_shell(parcels[-1].partition('+')[0])}, and ask the carrier whose parcel it is"
        return Finding(check="tracking numbers", state="warn", why=why, fix=fix)
    return Finding(check="tracking numbers", state="ok", why="every parcel has its own")


def _goods(store: Reader, on_progress: Progress) -> Finding:
    found = compare_goods(store, on_progress=on_progress)
    if first := next(found, None):
        why = f"{1 + sum(1 for _ in found)} differences, the first: {first.kind} {first.subject}"
        return Finding(check="stock", state="fail", why=why, fix="orderwright reconcile", promise="P11")
    return Finding(check="stock", state="ok", why="every allocation has its parcel", promise="P11")


def _read_models(found: Sequence[Difference]) -> Finding:
    if found:
        names = ", ".join(sorted({one.projection for one in found}))
        fix = f"orderwright replay {names.replace(',', '')}"
        return Finding(check="read models", state="fail", why=f"rows differ in {names}", fix=fix, promise="P19")
    return Finding(check="read models", state="ok", why="every row is what the events say", promise="P19")
