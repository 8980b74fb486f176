"""Test that the payment invariants hold for random action sequences, and that the sequences detect injected bugs."""

from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.payments import commands
from orderwright.application.pipeline.projections import money_movements, order_summary
from orderwright.domain.process import steps
from orderwright.domain.process.accounts import capture_amounts
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention import order_problems
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import fraud_alerts, retries, sync
from orderwright.domain.process.payments import steps as payment_steps
from orderwright.domain.process.payments.refunds import begin_refund
from orderwright.domain.process.scheduling import orders as order_scheduling
from orderwright.domain.process.scheduling import payments as payment_scheduling
from orderwright.infrastructure.gateways.stripe import payment_state, webhook_events
from tests.kit.parameters import slow_after
from tests.kit.payments.histories import generate, shrink, violation
from tests.kit.payments.scenario import run
from tests.kit.plugins.seeds import run_seed
from tests.kit.refund_bugs import REFUND_BUGS

BATCH_SIZE = 30
REGRESSIONS = {
    "Stripe has returned the money for a store credit": "automatic: submit; stripe_refund; store_credit 200",
    "a dispute is lost while a refund waits for a decision, because staff have also refunded at Stripe": (
        "clerk: lag submit; new_payment automatic; race 1 refund 200; lag stripe_refund 500; dispute"
    ),
    "a lost dispute pays a settled refund whose replacement at Stripe has failed": (
        "automatic oldest: submit; edit downgrade manual; stripe_refund; lag settle_refund failed; dispute; clerk 1; "
        "lag settle_refund failed"
    ),
    "a dispute takes back an overpayment that a clerk has already repaid": (
        "clerk: submit; new_payment manual; lag ship; capture; clerk; dispute"
    ),
    "a clerk pays a failed refund of the whole order before its goods have shipped": (
        "automatic clerk: stripe_refund; settle_refund failed; submit; clerk"
    ),
    "staff refund a mismatched payment after our own refund of it failed": (
        "automatic too_little: submit; cancel; settle_refund failed; stripe_refund 500"
    ),
    "a replacement payment is captured before the first authorization": (
        "stored preorder: submit; new_payment automatic; lag poll; hold"
    ),
    "one part of a refund is pending and another is rejected": (
        "stored digital low_balance: submit; lag stripe_refund; ship; refund"
    ),
    "staff capture part of an authorization whose response was lost": (
        "stored multicapture: lose_response; submit; capture 1000 false"
    ),
    "staff capture an edit's payment during a hold": (
        "automatic: lag stripe_refund; submit; edit add manual session; capture"
    ),
    "staff capture part of an edit's payment during a hold, and release the order": (
        "automatic: lag stripe_refund; submit; edit add manual session; capture 300 true; poll; release"
    ),
    "staff refund a mismatched payment in full after a clerk has repaid its excess": (
        "automatic too_much: submit; race 6 stripe_refund; clerk 1"
    ),
    "a single capture releases the money for a parcel on the pick list": (
        "digital: submit; wait 130; new_payment stored; wait 10050"
    ),
    "a clerk pays a failed refund of an edit's payment, and cancels the order": (
        ": submit; edit add manual; race 11 stripe_refund; wait 15000; lag settle_refund failed; clerk 2"
    ),
    "a clerk pays a failed refund of the whole order, and cancels the order": (
        "automatic: lag submit; stripe_refund; race 1 settle_refund failed; clerk 3"
    ),
    "a clerk pays a failed partial refund, and cancels the order": (
        "automatic: submit; stripe_refund 500; race 1 settle_refund failed; clerk 1"
    ),
    "a clerk pays a failed partial refund, and cancels an edited order": (
        ": lag submit; edit add stored; race 5 settle_refund failed; stripe_refund 500; clerk 3"
    ),
    "a clerk pays a failed refund of a subscription's payment, and cancels the order": (
        "subscription: lag stripe_refund; submit; settle_refund failed; clerk 1"
    ),
    "the refund of a prevented dispute fails after it has replaced our own refund": (
        ": submit; edit remove_last automatic saved; lag review; poll; lag release; dispute; race 5 prevent listed; "
        "ship; capture; clerk 0; settle_refund failed"
    ),
    "a dispute is lost after a clerk has paid one share of a refund and Stripe has paid the other": (
        "automatic: submit; edit upgrade automatic; prevent unlisted 800; clerk 3; dispute"
    ),
    "an edit's refunded payment is disputed after a clerk has paid the other share of the refund": (
        "automatic: prevent listed 800; submit; race 18 capture; edit add manual; clerk 2; dispute"
    ),
    "the second payment is disputed after a clerk has paid the share of the first": (
        "subscription: submit; edit upgrade automatic unpaid; pay_edit; dispute; decide lost; clerk 0; race 1 dispute"
    ),
    "a clerk works on an order with an open dispute and a released authorization": (
        ": lag submit; race 2 capture 3500; clerk 0; void; dispute; clerk 1"
    ),
    "staff capture more than the price of an edit, and the excess pays for part of the next edit": (
        "session: submit; race 19 capture; edit add manual saved too_much; edit upgrade manual unpaid; pay_edit"
    ),
    "an edit is charged after the customer has replaced a refunded payment": (
        "automatic: stripe_refund 500; submit; edit add stored session; stripe_refund; new_payment automatic; clerk 2"
    ),
    "Stripe cannot refund an overpayment, because a clerk has settled a refund of that money": (
        "automatic: race 3 cancel 2; lag submit; race 5 poll; settle_refund failed; edit add stored; "
        "race 1 prevent listed 800; clerk 3"
    ),
    "the refund at Stripe that paid a settled refund fails before an automatic refund": (
        "automatic oldest: lag submit; cancel 1; stripe_refund; settle_refund failed; new_payment automatic; clerk 0; "
        "lag settle_refund failed; new_payment automatic"
    ),
    "the refund of a refused edit's payment comes from a capture that staff made": (
        "multicapture split carrier: submit; race 22 capture; edit upgrade automatic session saved too_little; "
        "edit downgrade automatic"
    ),
    "an edit is charged after staff have captured the replacement of a refunded payment": (
        "automatic: lag submit; prevent listed; edit add manual too_much; lag new_payment manual; race 2 capture; "
        "race 5 release"
    ),
    "the advised refund of a lost parcel deducts a dispute and two earlier refunds": (
        "automatic clerk: lag prevent unlisted 800; submit; edit upgrade stored session unpaid too_much; lag release; "
        "lag refund 200; edit remove stored session; ship; lose; stripe_refund"
    ),
    "the advised refund of a lost parcel is rounded, and both accounts pay it": (
        "elsewhere steps clerk: lag submit; edit add stored session; ship; lose"
    ),
    "two refunds wait for an answer about the same refund at Stripe": (
        ": lag submit; edit add automatic too_much; capture; refund 200; race 4 refund_shipping; stripe_refund 500"
    ),
}


def returns(value):
    return lambda _original: lambda *_, **__: value


def sets(**fields):
    return lambda original: lambda *arguments: replace(original(*arguments), **fields)


def hides(kind):
    return lambda original: lambda view: [item for item in original(view) if item.kind != kind]


def history_that_finds(bug, expected, known_seed, **options):
    """Return the first history from `known_seed` on that violates the expected property while the bug is patched in."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*bug)
        for seed in range(known_seed, known_seed + 2000):
            history = generate(seed, **options)
            if violation(history).startswith(expected):
                if seed != known_seed:
                    print(f"Replace the seed {known_seed} with {seed} to save the search.")  # noqa: T201
                return history
    raise AssertionError(f"no history violates the property {expected!r}")


# The seed to start the search at, the violated property, the attribute to patch, and a function that replaces it.
BUGS = {
    "no sync after a wait": (261, "release", sync, "_has_waited", returns(False)),
    "no hold after a loss": (24, "release", sync, "_holds", returns(())),
    "payment events are ignored": (37, "balance", commands, "is_explained", returns(True)),
    "external captures pay for nothing": (151, "overcharge", capture_amounts, "unused_credit", returns(0)),
    "external refunds count as ours": (1, "balance", payment_state, "_refund", sets(ours=True)),
    "refunds never fail": (73, "ledger", payment_state, "_refund", sets(status="succeeded")),
    "the catch-up finds nothing": (4, "balance", webhook_events, "list_events", returns(())),
    "unused payments are not voided": (33, "authorization", sync, "_unused_payments", returns(())),
    "shortfalls are not listed": (4, "unlisted", order_problems, "order_items", hides("shortfall")),
    "fraud alerts place no hold": (25, "fraud", fraud_alerts, "hold_changes", returns(())),
    "captures ignore reviews": (1534, "fraud", payment_scheduling, "capture_awaits_review", returns(False)),
    "a resolved dispute counts twice": (300, "overstated", payment_state, "_resolving_refund", returns("")),
    "money owed is not listed": (91, "unlisted", order_problems, "order_items", hides("money_owed")),
}
EDIT_BUGS = {
    "an edit needs no payment": (46, "release", edits, "_spare_money", returns(9999)),
    "a sync compares a payment that is being charged": (
        213,
        "refunded twice",
        sync,
        "_is_being_charged",
        returns(False),
    ),
    "the payment of an edit is charged again": (29, "overcharge", capture_amounts, "has_credit", returns(False)),
}


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in range(1, 24))])
def test_the_properties_hold_in_random_histories(batch):
    first = run_seed() * 1000 + batch * BATCH_SIZE
    for seed in range(first, first + BATCH_SIZE):
        history = "bundle " * (seed % 4 == 0) + generate(
            seed, edits=seed % 3 == 0, clerk=seed % 5 < 3, terms=seed % 7 < 2
        )
        if message := violation(history):
            pytest.fail(f"{message}\nTrace it with: python -m tests.features.payments '{shrink(history)}'")


@pytest.mark.parametrize("name", slow_after(8, REGRESSIONS))
def test_the_properties_hold_in_histories_that_once_failed(name):
    run(REGRESSIONS[name])


def test_a_clerk_refunds_a_prepaid_order_whose_parcel_and_replacement_are_lost():
    scenario = run("automatic: submit; ship; lose; claim replace; ship_replacement; lose; clerk")
    assert list(scenario.lost.values()) == ["replace", "refund"]
    assert [refund["amount"] for refund in scenario.account.all("refund")] == [4999]


@pytest.mark.parametrize("options", ["", "unlink_reviews"])
def test_an_approved_review_lets_the_order_finish(options):
    scenario = run(f"manual {options}: submit; review; poll; approve; poll")
    assert scenario.oracle.captures().total() == scenario.oracle.total


def test_the_ledger_has_the_prepayment_of_an_order_held_before_its_authorization():
    run("automatic: lag submit; lag poll; hold")
    run("automatic unpaid: lag submit; hold; lag release; lag pay good; lag poll; hold")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("actions", "expected"),
    [
        ("refund 500; settle_refund failed; poll; stripe_refund 500", {"refund-1": 0}),
        ("refund 500; settle_refund failed; stripe_refund 200", {"refund-1": 300}),
        ("refund 500; settle_refund failed; stripe_refund 700", {"refund-1": 0, "shortfall-200": 200}),
        ("stripe_refund; refund 500", {"refund-1": 0, "shortfall-4499": 4499}),
        ("stripe_refund 200; poll; refund 500; settle_refund failed", {"refund-1": 500, "shortfall-200": 200}),
        ("refund 500; settle_refund failed; stripe_refund 500; poll; settle_refund failed", {"refund-1": 500}),
    ],
)
def test_a_later_refund_at_stripe_counts_toward_a_failed_refund(actions, expected):
    items = order_problems.order_items(run(f"manual: submit; ship; {actions}").view)
    assert {item.key: item.amount.amount for item in items} == expected
    assert ("Retry" in items[0].action) == (expected["refund-1"] == 500)


@pytest.mark.parametrize(
    ("actions", "expected"),
    [
        ("stripe_refund 600", {"external_refund-600": 600}),
        ("stripe_refund 200", {"external_refund-200": 200, "overpayment-400": 400}),
        ("stripe_refund 1000", {"external_refund-1000": 1000}),
        ("clerk 1; stripe_refund 600", {}),
    ],
)
def test_an_overpayment_whose_refund_at_stripe_failed_is_owed_once(actions, expected):
    scenario = run(f"automatic too_much: submit; release; ship; {actions}; poll; settle_refund failed; poll")
    assert {item.key: item.amount.amount for item in order_problems.order_items(scenario.view)} == expected


@pytest.mark.parametrize("checkout", ["automatic", "manual", "manual multicapture", "manual saved session", "stored"])
def test_an_undisturbed_order_is_paid_in_full_and_needs_no_attention(checkout):
    scenario = run(f"{checkout} split digital: submit; ship; stock pot; ship")
    assert scenario.oracle.captures().total() == scenario.oracle.total
    assert not order_problems.order_items(scenario.view)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("history", "kept"),
    [
        ("manual split: submit; ship; edit upgrade stored", 5799),
        ("automatic: lag submit; edit add manual session; edit remove_last", 4999),
        ("manual gift_card: submit; ship 1; edit add paid_by", 3799),
        ("elsewhere: submit; edit downgrade; edit add; edit add automatic", 0),
        ("manual bundle: submit; ship 1; edit remove; edit upgrade stored", 5299),
        ("stored steps: submit; edit add automatic; edit remove", 5100),
    ],
)
def test_an_edited_order_pays_for_exactly_the_goods_kept(history, kept):
    scenario = run(history)
    assert {edit.status for edit in scenario.view.order.edits} == {"applied"}
    assert (
        sum(charge["amount_captured"] - charge["amount_refunded"] for charge in scenario.account.all("charge")) == kept
    )


@pytest.mark.parametrize("name", BUGS | EDIT_BUGS)
@pytest.mark.night
def test_random_histories_catch_a_seeded_bug(name):
    seed, expected, module, attribute, mutate = (BUGS | EDIT_BUGS)[name]
    bug = module, attribute, mutate(getattr(module, attribute))
    run(history_that_finds(bug, expected, seed, edits=name in EDIT_BUGS))


@pytest.mark.parametrize(
    ("bug", "expected", "seed"),
    [
        ("a refund waits for the last parcel", "owed", 30),
        pytest.param("cancelled goods are refunded twice", "refunded twice", 24, marks=pytest.mark.night),
        pytest.param("a lost parcel is not listed", "owed", 4, marks=pytest.mark.night),
        pytest.param("a found parcel is compensated", "refunded twice", 947, marks=pytest.mark.night),
        pytest.param("the balance omits repayments", "balance", 3, marks=pytest.mark.night),
    ],
)
def test_random_histories_catch_a_seeded_bug_in_refunds(bug, expected, seed):
    run(history_that_finds(REFUND_BUGS[bug], expected, seed, clerk=True))


def test_retrying_a_rejected_refund_sends_nothing_after_a_refund_at_stripe():
    scenario = run("manual: submit; ship; stripe_refund 4800; refund 500")
    [dead] = scenario.store.runs()
    context = steps.Context(
        now=scenario.store.now(), policy=scenario.shop.policy, warehouses=(), stock=steps.StockBook({})
    )
    result = begin_refund(scenario.view, dead.key, context)
    assert (result.request, result.changes) == (None, ())
    assert "settle or withdraw" in result.failed


@pytest.mark.parametrize("amount", [500, 1999])
def test_a_refund_at_stripe_that_replaced_a_failed_refund_does_not_reduce_a_later_cancellation(amount):
    replaced = f"refund {amount}; settle_refund failed; poll; stripe_refund {amount}; poll"
    scenario = run(f"automatic split: submit; ship; {replaced}; cancel")
    paid = [refund["amount"] for refund in scenario.account.all("refund") if refund["status"] != "failed"]
    assert sorted(paid) == [amount, 3000]


@pytest.mark.parametrize(
    ("kind", "expected", "module", "attribute", "mutate"),
    [
        ("automatic", "unlisted: deficit", capture_amounts, "unapplied_surcharges", returns(0)),
        ("manual", "authorization", sync, "_edit_tokens", returns(())),
    ],
)
def test_the_properties_catch_a_seeded_bug_in_a_refused_edit(kind, expected, module, attribute, mutate, monkeypatch):
    run(history := f"manual: submit; edit add {kind} too_little")
    monkeypatch.setattr(module, attribute, mutate(getattr(module, attribute)))
    assert violation(history).startswith(expected)


def an_hour_earlier(retry_times):
    return lambda view: [at - timedelta(hours=1) for at in retry_times(view)]


def ignoring_a_stop(next_retry):
    return lambda view, hold: next_retry(replace(view, order=replace(view.order, has_stopped_retries=False)), hold)


DECLINED = "stored retry_days: card empty; submit"
# A history, the start of the violation, and the patches.
TERM_BUGS = {
    "a retry comes early": (
        f"{DECLINED}; wait 1430",
        "terms: the retry",
        [(retries, "retry_times", an_hour_earlier)],
    ),
    "a retry follows a stop": (
        f"{DECLINED}; stop_retries; wait 1441",
        "terms: the retry",
        [(retries, "next_retry", ignoring_a_stop)],
    ),
    "the allocation precedes the capture": (
        "stored immediate: submit",
        "terms: is allocated",
        [(order_scheduling, "awaits_upfront_capture", returns(False))],
    ),
    "a preorder is captured before its date": (
        "manual immediate preorder: submit",
        "terms: the upfront capture",
        [(order_scheduling.timing, "release_date", returns(None)), (payment_steps, "release_date", returns(None))],
    ),
    "a page omits a routine capture": (
        "manual: submit; ship",
        "movements",
        [(money_movements, "routine_movement", returns(None))],
    ),
    "the summary counts a prepayment twice": (
        "automatic: submit; ship",
        "summary",
        [(order_summary, "_start_charging", lambda _: lambda row: setattr(row, "captured", 2 * row.captured))],
    ),
}


@pytest.mark.night
@pytest.mark.parametrize("name", TERM_BUGS)
def test_the_properties_catch_a_seeded_bug_in_the_terms_or_the_projections(name, monkeypatch):
    history, expected, patches = TERM_BUGS[name]
    run(history)
    for module, attribute, mutate in patches:
        monkeypatch.setattr(module, attribute, mutate(getattr(module, attribute)))
    assert violation(history).startswith(expected)


def test_a_declined_card_is_charged_in_full_at_the_first_retry_that_succeeds():
    scenario = run("stored immediate retry_days: card empty; submit; wait 1441; card good; wait 2900", finish=False)
    assert scenario.view.payment.authorizations == 3
    assert scenario.oracle.captures().total() == scenario.oracle.total


@pytest.mark.parametrize("poll", ["", "poll"], ids=["appeal unseen", "appeal seen"])
def test_a_dispute_that_is_won_and_then_lost_on_appeal_is_a_shortfall(poll):
    scenario = run(f"manual: submit; ship; dispute; decide won; poll; appeal; {poll}; decide lost")
    assert [item.key for item in order_problems.order_items(scenario.view)] == ["shortfall-4999"]


@pytest.mark.slow
@pytest.mark.parametrize("clerk", ["", "clerk"], ids=["settled after both failures", "settled in between"])
@pytest.mark.parametrize("amount", [500, 4999])
def test_a_clerk_pays_once_if_a_refund_and_its_replacement_at_stripe_both_fail(clerk, amount):
    replaced = f"refund {amount}; settle_refund failed; poll; stripe_refund {amount}; poll"
    scenario = run(f"manual clerk: submit; ship; {replaced}; {clerk}; settle_refund failed")
    assert scenario.oracle.repaid.total() == amount
    assert balance(scenario.view).returned == amount


def test_an_appeal_is_listed_although_its_dispute_was_dismissed():
    scenario = run("manual: submit; ship; dispute; clerk; decide won; poll; appeal; poll", finish=False)
    assert [item.key for item in order_problems.order_items(scenario.view)] == ["dispute-1-appeal-1"]


@pytest.mark.parametrize("poll", ["", "poll"], ids=["refund unseen", "refund seen"])
@pytest.mark.parametrize(("amount", "refunded"), [(4999, []), (800, [4199])])
def test_a_failed_refund_of_a_prevented_dispute_is_checked_and_not_paid_again(poll, amount, refunded):
    scenario = run(f"automatic: submit; prevent listed {amount}; {poll}; settle_refund failed; poll")
    items = order_problems.order_items(scenario.view)
    assert [item.key for item in items if item.kind == "payment_check"] == ["dispute-1-refund"]
    assert [item.amount.amount for item in items if item.kind == "money_owed"] == refunded


def test_the_shipping_of_a_lost_parcel_is_not_listed_beside_a_failed_refund_of_the_same_money():
    lost = "manual multicapture split: submit; ship; lose; claim refund; cancel"
    assert [item.key for item in order_problems.order_items(run(lost).view)] == ["kept-charges"]
    scenario = run(f"{lost}; stripe_refund 300; poll; settle_refund failed")
    assert [item.key for item in order_problems.order_items(scenario.view)] == ["external_refund-300"]


@pytest.mark.parametrize("poll", ["", "poll"], ids=["refund unseen", "refund seen"])
def test_a_failed_refund_at_stripe_is_owed_whenever_it_is_noticed(poll):
    scenario = run(f"manual: submit; ship; stripe_refund 500; {poll}; settle_refund failed")
    assert [item.key for item in order_problems.order_items(scenario.view)] == ["external_refund-500"]


@pytest.mark.parametrize("amount", [500, 4999])
def test_a_failed_refund_at_stripe_that_a_clerk_has_paid_is_not_owed_again_after_a_cancellation(amount):
    scenario = run(f"automatic: submit; stripe_refund {amount}; poll; settle_refund failed; clerk; cancel")
    refunded = sum(refund["amount"] for refund in scenario.account.all("refund") if refund["status"] != "failed")
    assert scenario.oracle.repaid == {"external_refund": amount}
    assert refunded == 4999 - amount
    assert not order_problems.order_items(scenario.view)


def test_a_prevented_dispute_still_replaces_a_rejected_refund_after_its_own_refund_fails():
    scenario = run("manual: submit; ship; prevent listed; refund 500; poll; settle_refund failed")
    items = {item.key: item for item in order_problems.order_items(scenario.view)}
    assert items["refund-1"].amount.amount == 0
    assert "dispute-1-refund" in items


def test_a_refund_at_stripe_that_replaced_a_failed_refund_reduces_an_overpayment_once():
    replaced = "refund 200; settle_refund failed; poll; stripe_refund 200; poll"
    items = order_problems.order_items(run(f"automatic too_much: submit; release; ship; {replaced}").view)
    assert {item.key: item.amount.amount for item in items} == {"refund-1": 0, "overpayment-400": 400}


def test_an_excess_that_staff_repaid_and_stripe_also_refunded_is_a_shortfall():
    scenario = run("automatic too_much: submit; race 6 stripe_refund; clerk 1", finish=False)
    assert scenario.oracle.repaid == {"overpayment": 600}
    assert balance(scenario.view).shortfall == 600


def test_a_waiting_refund_is_paid_if_the_refund_of_a_lost_parcel_has_deducted_it():
    scenario = run("automatic digital: submit; cancel 1; ship; refund 500; lose; claim refund; clerk", finish=False)
    assert sum(refund["amount"] for refund in scenario.account.all("refund")) == 4500  # three cups and the pot
