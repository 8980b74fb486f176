"""The list of all invariants. Those of the event log come first, because the others depend on them."""

from collections.abc import Callable
from functools import partial

from tests.kit.checker import (
    bundles,
    causality,
    circuit_breakers,
    clients,
    completion,
    custom_steps,
    dead_letters,
    event_log,
    integers,
    inventory,
    label_files,
    leases,
    logs_and_resources,
    order_terms,
    payments,
    personal_data,
    progress,
    read_models,
    refunds,
    returns,
    settings,
    submissions,
    timers,
    warehouse,
)
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Findings, Invariant

WATCHED = frozenset({"watched"})
CALM = frozenset({"calm"})
READS = frozenset({"reads"})
LOGS = frozenset({"logs"})
SERVER = frozenset({"server"})


def _combine(*checks: Callable[[Evidence], Findings]) -> Callable[[Evidence], Findings]:
    return lambda evidence: (finding for check in checks for finding in check(evidence))


def invariants(expect: Expect) -> list[Invariant]:
    """Return all invariants in the order in which they are checked."""
    return [
        *_event_log_invariants(),
        *_order_invariants(expect),
        *_payment_and_stock_invariants(expect),
        *_operational_invariants(expect),
    ]


def _event_log_invariants() -> list[Invariant]:
    order = _combine(event_log.positions_agree, progress.readers_skip_no_events)
    return [
        Invariant("K6", "every event matches its schema", event_log.events_are_well_formed),
        Invariant("K37", "amounts and quantities are integers and add up", integers.amounts_are_integers),
        Invariant("K4", "stream versions are consecutive from 1", event_log.versions_are_consecutive),
        Invariant("K5", "the global order matches stream order, and readers skip no event", order),
        Invariant("K7", "every stream follows its state machine", event_log.streams_are_legal),
    ]


def _order_invariants(expect: Expect) -> list[Invariant]:
    ends = _combine(
        completion.every_order_ends_once, *([completion.all_orders_are_closed] if expect.all_closed else [])
    )
    return [
        Invariant("K1", "every acknowledged order is stored", submissions.acknowledged_is_stored),
        Invariant("K2", "every stored order was submitted", submissions.stored_was_attempted),
        Invariant("K3", "each order is stored once, as submitted", submissions.orders_are_stored_once),
        Invariant("K8", "every order closes once or can still progress", ends),
        Invariant("K9", "the counts add up, in every sample and at the end", submissions.counts_add_up),
        Invariant("K43", "no order passes a point with an unfinished custom step", custom_steps.orders_wait_for_steps),
        Invariant("K44", "the custom steps of cancelled goods are undone", custom_steps.cancelled_steps_are_undone),
        Invariant("K38", "no personal data is in plain text", personal_data.no_plaintext_personal_data),
        Invariant("K39", "all encrypted data can be decrypted", personal_data.encrypted_data_is_readable),
    ]


def _payment_and_stock_invariants(expect: Expect) -> list[Invariant]:
    numbers = [] if expect.doubled_numbers else [inventory.tracking_numbers_are_unique]
    sums = _combine(payments.sums_are_equal, payments.closed_orders_hold_no_funds)
    conserved = _combine(
        inventory.stock_is_conserved,
        inventory.reservations_keep_their_units,
        inventory.transfers_add_up,
        inventory.short_picks_are_written_off,
        inventory.departures_are_deducted_once,
    )
    captures = _combine(
        payments.captures_are_exact, payments.authorizations_match_events, order_terms.upfront_captures_come_first
    )
    return [
        Invariant("K10", "each shipped parcel is captured once, for the right amount", captures),
        Invariant("K11", "ledger totals equal event totals", sums),
        Invariant("K40", "refunds are paid once and never exceed captures", refunds.refunds_are_exact),
        Invariant("K42", "no unit is returned or compensated twice", returns.returns_are_exact),
        Invariant("K12", "causes come before effects", causality.causes_come_first),
        Invariant("K13", "stock is conserved at every event", conserved),
        Invariant("K14", "allocations and backorders match open orders", inventory.allocations_match_orders),
        Invariant("K15", "no order ships more than was ordered", _combine(inventory.no_order_is_overshipped, *numbers)),
        Invariant("K41", "a parcel ships once, and not while held or cancelled", warehouse.parcels_ship_once),
        Invariant("K45", "bundles add up, and no partial bundle ships", bundles.bundles_stay_whole),
        Invariant("K46", "every recorded label has its file", label_files.labels_have_their_files),
    ]


def _operational_invariants(expect: Expect) -> list[Invariant]:
    def with_limits(check: Callable[[Evidence, Expect], Findings]) -> Callable[[Evidence], Findings]:
        return partial(_check_with, check, expect)

    timing = _combine(with_limits(timers.timers_fire_once_in_time), order_terms.retries_follow_the_schedule)
    return [
        Invariant("K16", "every read model matches its events", read_models.read_models_match_events),
        Invariant(
            "K17", "checkpoints are monotonic and never pass the head", progress.checkpoints_are_monotonic, WATCHED
        ),
        Invariant("K18", "no job is left over or misses its wake-up", completion.no_leftover_jobs),
        Invariant("K19", "there are no orphaned jobs or events", completion.no_orphans),
        Invariant("K20", "every side effect happened once", completion.effects_happened_once),
        Invariant("K21", "dead letters are complete", with_limits(dead_letters.dead_letters_are_complete)),
        Invariant("K22", "only the expected dead letters exist", with_limits(dead_letters.dead_letters_are_expected)),
        Invariant("K23", "retries are bounded and jittered", with_limits(dead_letters.retries_are_bounded)),
        Invariant("K24", "only the lease owner writes", with_limits(leases.writes_are_fenced)),
        Invariant("K25", "open circuit breakers block calls", with_limits(circuit_breakers.breakers_block_calls)),
        Invariant("K26", "timers fire once and on time", timing),
        Invariant("K27", "clients read their own writes", clients.clients_read_their_writes),
        Invariant("K28", "reads are monotonic", clients.reads_are_monotonic),
        Invariant("K29", "settings are linearizable", settings.settings_are_linearizable),
        Invariant("K30", "every operator action has an event", clients.actions_are_events),
        Invariant("K31", "no secret is logged", with_limits(logs_and_resources.no_secret_is_logged), LOGS),
        Invariant("K32", "no unexpected error", with_limits(logs_and_resources.no_unexpected_error), LOGS),
        Invariant("K33", "no resource leaks", logs_and_resources.no_resource_leaks, SERVER),
        Invariant("K34", "no outage is longer than the limit", with_limits(progress.outages_are_short), WATCHED),
        Invariant("K35", "the system becomes idle in time", with_limits(progress.system_becomes_idle), CALM),
        Invariant("K36", "indexes match their tables", logs_and_resources.indexes_match_tables, SERVER),
    ]


def _check_with(check: Callable[[Evidence, Expect], Findings], expect: Expect, evidence: Evidence) -> Findings:
    return check(evidence, expect)
