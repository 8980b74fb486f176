"""Random histories of the physical model, and seeded bugs that it must find. `python -m tests.features.goods` runs more."""

from collections import Counter
from contextlib import closing

import pytest

from orderwright.application.back_office.shipping import batch_shipping, packer_question, packing, pick_list
from orderwright.application.back_office.stock.count_stock import CountHistory
from orderwright.application.pipeline.commands.stock_command import StockPlan
from orderwright.application.pipeline.engine import promise_reader
from orderwright.commands import CancelIncomingStock, DismissItem
from orderwright.domain.order import Order, editing
from orderwright.domain.process import mark_shipped, scheduling
from orderwright.domain.process.accounts import balance, capture_amounts
from orderwright.domain.process.core import warehouse_selection
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.shipping import departures, goods_checks, picking, printouts
from orderwright.domain.process.shipping.parcel_state import ParcelState
from orderwright.domain.process.stock import backorders, parcel_contents, promise_dates, stock_losses
from orderwright.domain.stock import Stock, counts
from orderwright.domain.stock.backorder_queue import BackorderQueue
from orderwright.infrastructure.gateways.easypost import objects, tracking
from tests.kit.goods.paper import PAPER_ACTIONS, PaperWarehouse
from tests.kit.goods.reservations import RESERVATION_ACTIONS, ReservingWarehouse
from tests.kit.goods.service import SERVICE_ACTIONS, ServiceWarehouse
from tests.kit.goods.warehouse import ACTIONS, Warehouse
from tests.kit.parameters import slow_after
from tests.kit.refund_bugs import REFUND_BUGS
from tests.kit.report_bugs import REPORT_BUGS

SLOW_SEEDS = (*range(3, 30), 272)  # in the last, an automatic refund equals the goodwill and waits for a decision
REGRESSION_SEEDS = (
    167,  # a unit that turned up unnoticed makes an advised write-off unnecessary
    192,  # an edit cannot use an authorization that the gateway has released
    530,  # a cancellation during the authorization call does not lower the authorized amount
    577,  # a price change finishes a custom step, and the units of an earlier edit then join a packed parcel
    2030,
)
PAPER_REGRESSION_SEEDS = (
    51,  # the last goods leave while a hold delays the risk check of a new address
    192,  # a box lacks an added unit that is charged in another parcel
)
SERVICE_REGRESSION_SEEDS = (
    *(48, 91, 143),
    310,  # a count is below the units in an open pick, because a box is not yet reported
    397,  # a count precedes the report of a box that has left
    440,  # a service refuses to cancel a pick of a ship-complete order that lacks units
    871,  # one transaction records two short picks
    994,  # a short pick is reported directly after the count that an earlier one asked for
    1073,  # a service also rejects the corrected address
)


def actions_before(name, actions=ACTIONS):
    """A new action changes the history of every seed, so a seed that found a bug keeps the actions that it had."""
    return dict(list(actions.items())[: list(actions).index(name)])


OLDER_ACTIONS = actions_before("ship_batch")
UNCHECKED_ACTIONS = actions_before("ship_checked")
TOKEN_ACTIONS = actions_before("ship")
REFUND_ACTIONS = actions_before("move_parcel")
OLDER_PAPER_ACTIONS = actions_before("move_parcel", PAPER_ACTIONS)
REPACKING_ACTIONS = ACTIONS | {"receive_delivery": 10, "pack": 25, "swap": 15, "add_or_remove": 10, "repack": 20}

amount_due = edits.amount_due
since_purchase = tracking._since_purchase
printout_changes = printouts._changes


def play(seed, actions=ACTIONS):
    """Play a history. With fewer actions, every customer pays with a token of the simulator."""
    if "pack_from_paper" in actions:
        model = PaperWarehouse(seed)
    elif "reserve" in actions:
        model = ReservingWarehouse(seed)
    elif "send_box" in actions:
        model = ServiceWarehouse(seed)
    else:
        model = Warehouse(seed, tokens_only=actions.keys() <= TOKEN_ACTIONS.keys())
    with closing(model.shop):
        return model, model.run(actions=actions)


def is_found(invariant, known_seed, actions=UNCHECKED_ACTIONS):
    """Try the seed that is known to find the bug. Search the others only if its history has changed."""
    for seed in [known_seed, *range(500)]:
        if any(text.startswith(invariant) for text in play(seed, actions)[1]):
            if seed != known_seed:
                print(f"Replace the seed {known_seed} with {seed} to save the search.")  # noqa: T201
            return True
    return False


@pytest.mark.parametrize(
    "seed",
    [
        *slow_after(1, [*range(3), *REGRESSION_SEEDS]),
        *(pytest.param(seed, marks=pytest.mark.night) for seed in SLOW_SEEDS),
    ],
)
def test_the_records_follow_the_goods_and_the_money(seed):
    model, violations = play(seed, UNCHECKED_ACTIONS if seed in REGRESSION_SEEDS else ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.parametrize(
    "seed", [*slow_after(1, range(5)), *(pytest.param(seed, marks=pytest.mark.night) for seed in range(5, 40))]
)
def test_reservations_keep_their_units(seed):
    model, violations = play(seed, RESERVATION_ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.night
def test_the_model_finds_an_order_that_takes_reserved_units(monkeypatch):
    monkeypatch.setattr(Stock, "allocatable", Stock.unallocated)
    assert any("took reserved units" in text for seed in range(20) for text in play(seed, RESERVATION_ACTIONS)[1])


@pytest.mark.night
@pytest.mark.parametrize("seed", [72, 97, 1380, 1894])
def test_a_history_that_found_a_bug_passes(seed):
    """The last two found a missed wake-up of waiting bundles, and a shortage check that ended too early."""
    model, violations = play(seed, OLDER_ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.night
def test_the_records_follow_a_repacked_box():
    """With the usual weights, fewer than 1 in 100 histories repack a box."""
    for seed in range(100):
        model, violations = play(seed, REPACKING_ACTIONS)
        assert not violations, "\n".join([*model.log, *violations])
        if model.effects["repack"]:
            return
    pytest.fail("no history repacked a box")


@pytest.mark.night
def test_every_other_action_takes_effect():
    without_effect = set(ACTIONS) - {"repack"}
    for seed in range(300):
        without_effect -= (+play(seed)[0].effects).keys()
        if not without_effect:
            break
    assert without_effect == set()


def keep_old_status(shipment):
    """The seeded bug: the status of an earlier parcel with the same tracking number counts for the new label."""
    return shipment.tracker or objects.Tracker(status="unknown")


def allocate_components_separately(*given):
    return warehouse_selection._allocate_from(*given[:3])


def keep_old_scans(shipment):
    """The seeded bug: an earlier parcel with the same tracking number turns a delivery into a return."""
    tracker = since_purchase(shipment)
    return shipment.tracker if tracker.status == "delivered" else tracker


def ignore_cancellations(view, edit):
    """The seeded bug: the payment of an edit has the approved amount, although a cancellation has lowered the price."""
    due = amount_due(view, edit)
    return max(due, edit.due) if due else 0


@pytest.mark.night
@pytest.mark.parametrize(
    ("owner", "name", "bug", "expected", "seed"),
    [
        (departures, "_unplanned_units", lambda *_: (), "twice", 15),
        (departures, "_deduct_unplanned", lambda *_: (), "stock", 13),
        (stock_losses, "parcel_missed_by_count", lambda *_: None, "stock", 2016),
        (Order, "is_incomplete", lambda _order: False, "incomplete", 5),
        (tracking, "_since_purchase", keep_old_status, "missing", 0),
        (parcel_contents, "request_check", lambda *_: (), "missing", 6),
        (parcel_contents, "_outdate_label", lambda *_: (), "K41", 2),
        (parcel_contents, "end_plans", lambda *_: (), "twice", 2),
        (CountHistory, "_packed_units", lambda *_: 0, "stock", 13),
        (counts, "movements", lambda _event: Counter(), "stock", 3),
        (CancelIncomingStock, "_plan", lambda *_: StockPlan(), "incoming", 2),
        (BackorderQueue, "gainers", lambda *_: [], "liveness", 1),
        (backorders, "_places", lambda *_: {}, "overtaken", 5),
        (edits, "payment_must_wait", lambda _view: False, "early", 84),
        (edits, "_spare_money", lambda _view: 0, "amount: edit", 9),
        (capture_amounts, "incurs_fees", lambda _placed, units: any(units.values()), "overcharged", 3),
        (balance, "_outside_share", lambda view: view.placed.settled_elsewhere(), "owed", 23),
        (editing, "origins", lambda placed: {number: number for number in placed.lines_by_number()}, "edit", 0),
        (goods_checks, "_claims", lambda *_: [], "missing", 2014),
        (DismissItem, "decide", lambda *_: (), "advice", 0),
        (tracking, "_since_purchase", keep_old_scans, "outcome", 3),
        (edits, "amount_due", ignore_cancellations, "amount: edit", 2027),
        (batch_shipping, "change_to_check", lambda *_: "", "batch", 2011),
        (promise_dates.Supply, "until", lambda supply, _day: supply.unallocated, "promise", 18),
        (promise_reader, "Place", lambda _ahead, own: promise_dates.Place(promise_dates.Queued(), own), "promise", 17),
    ],
)
def test_the_model_finds_a_seeded_bug(monkeypatch, owner, name, bug, expected, seed):
    monkeypatch.setattr(owner, name, bug)
    assert is_found(expected, seed)


@pytest.mark.night
def test_the_model_finds_that_the_scheduling_rules_ignore_surplus(monkeypatch):
    for module in (scheduling, scheduling.orders, scheduling.parcels):
        monkeypatch.setattr(module, "owed_surplus", lambda _view: {})
    assert is_found("twice", 14)


@pytest.mark.night
def test_the_model_finds_an_answer_that_counts_for_other_contents(monkeypatch):
    for module in (packer_question, packing):
        monkeypatch.setattr(module, "question_revision", lambda *_: "any")
    assert is_found("batch", 51, TOKEN_ACTIONS)


@pytest.mark.night
@pytest.mark.parametrize(
    ("owner", "name", "bug", "seed"),
    [
        (stock_losses, "rest_of_bundles", lambda *_: (), 2003),
        (warehouse_selection, "_allocate_with_bundles", allocate_components_separately, 0),
    ],
)
def test_the_model_finds_a_partial_bundle(monkeypatch, owner, name, bug, seed):
    monkeypatch.setattr(owner, name, bug)
    monkeypatch.setattr(mark_shipped, "require_whole", lambda *_: None)  # it would refuse the report of such a parcel
    assert is_found("partial", seed)


@pytest.mark.parametrize(
    ("bug", "expected", "seed"),
    [
        ("a refund waits for the last parcel", "owed", 5),
        pytest.param("cancelled goods are refunded twice", "refunded twice", 5, marks=pytest.mark.night),
        pytest.param("a lost parcel is not listed", "owed", 0, marks=pytest.mark.night),
        pytest.param("a found parcel is compensated", "goods", 19, marks=pytest.mark.night),
        pytest.param("the balance omits repayments", "balance", 0, marks=pytest.mark.night),
    ],
)
def test_the_model_finds_a_seeded_bug_in_refunds(monkeypatch, bug, expected, seed):
    monkeypatch.setattr(*REFUND_BUGS[bug])
    assert is_found(expected, seed, REFUND_ACTIONS)


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.night) for seed in [*range(2, 30), 191, 355, 368])]
)
def test_no_box_that_is_packed_from_paper_leaves_wrongly_without_a_warning(seed):
    model, violations = play(seed, PAPER_ACTIONS if seed < 30 else OLDER_PAPER_ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.night
@pytest.mark.parametrize("seed", PAPER_REGRESSION_SEEDS)
def test_a_history_with_paper_that_found_a_bug_passes(seed):
    model, violations = play(seed, PAPER_ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


def ignore_the_new_address(view, number, printout):
    """The seeded bug: a printout stays valid when the order gets another address and the parcel another label."""
    return [change for change in printout_changes(view, number, printout) if change not in {"address", "label"}]


@pytest.mark.parametrize(
    ("owner", "name", "bug", "expected", "seed"),
    [
        (printouts, "_changes", ignore_the_new_address, "address", 1),
        (pick_list.PickListQuery, "to_pull", lambda _query: [], "cancelled", 4),
        (batch_shipping, "parcel_state", lambda *_: ParcelState(stage="printed", is_started=True), "never packed", 10),
        (batch_shipping, "is_export_discarded", lambda _parcel: False, "old row", 9),
    ],
)
def test_the_packer_who_works_from_paper_finds_a_seeded_bug(monkeypatch, owner, name, bug, expected, seed):
    monkeypatch.setattr(owner, name, bug)
    assert is_found(expected, seed, OLDER_PAPER_ACTIONS)


@pytest.mark.parametrize(
    "seed",
    [
        *slow_after(1, range(4)),
        *(pytest.param(seed, marks=pytest.mark.night) for seed in [*range(4, 30), *SERVICE_REGRESSION_SEEDS]),
    ],
)
def test_the_records_follow_the_reports_of_warehouse_services(seed):
    model, violations = play(seed, SERVICE_ACTIONS)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.night
def test_every_action_takes_effect_with_warehouse_services():
    without_effect = {*SERVICE_ACTIONS, "cancellation with boxes", "cancellation refused"}
    for seed in range(100):
        without_effect -= (+play(seed, SERVICE_ACTIONS)[0].effects).keys()
        if not without_effect:
            break
    assert without_effect == set()


@pytest.mark.night
@pytest.mark.parametrize(
    ("bug", "expected", "seed"),
    [
        ("a known box is recorded again", "twice", 10),
        ("a cancellation's boxes are ignored", "missing", 0),
        ("a late rejection is ignored", "stuck", 1),
        ("a short pick writes off the whole shelf", "stock", 5),
    ],
)
def test_the_model_finds_a_seeded_bug_in_warehouse_reports(monkeypatch, bug, expected, seed):
    name, change = REPORT_BUGS[bug]
    monkeypatch.setattr(picking, name, change(getattr(picking, name)))
    assert is_found(expected, seed, SERVICE_ACTIONS)
