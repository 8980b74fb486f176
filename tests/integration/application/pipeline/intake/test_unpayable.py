"""Test that intake rejects orders that the payment service can never charge."""

from pydantic import SecretStr

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Refused
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.pipeline.submission import FieldError, OrderSubmission
from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import Money
from orderwright.entrypoints.bootstrap import Runtime, order_intake
from tests.kit.intake_fakes import FakeWakeUps, FaultyStore, new_intake, order
from tests.kit.servers.stripe import SECRET_KEY


class MinimumAmountCheck:
    """A payment check that rejects amounts below 10,000 minor units."""

    def __init__(self) -> None:
        self.calls: list[tuple[Money, str]] = []

    def __call__(self, amount: Money, token: str) -> None:
        self.calls.append((amount, token))
        if amount.amount < 10_000:
            raise CommandRefused("is too little", field="total")


def priced(order_id: str, amount: int, **changes: object) -> OrderSubmission:
    line = {"sku": "A", "quantity": 1, "amount": amount}
    return order(order_id, lines=[line], shipping=0, total=amount, **changes)


def test_only_the_unpayable_order_is_rejected() -> None:
    store = FaultyStore()
    intake = Intake(store, FakeWakeUps(), key_store=store.key_store, check_payable=MinimumAmountCheck())
    error = FieldError(field="total", reason="is too little")
    outcomes = intake.accept([priced("A", 10_000), priced("B", 9_999)])
    assert outcomes == [Accepted(order_id="A"), Refused(order_id="B", errors=(error,))]
    assert store.orders() == ["A"]


def test_resubmitted_order_is_exempt_from_the_payment_check() -> None:
    store = FaultyStore()
    new_intake(store).accept([priced("A", 1)])
    intake = Intake(store, FakeWakeUps(), key_store=store.key_store, check_payable=MinimumAmountCheck())
    assert intake.accept([priced("A", 1)]) == [AlreadyKnown(order_id="A")]


def test_payment_check_excludes_amounts_settled_elsewhere() -> None:
    check, store = MinimumAmountCheck(), FaultyStore()
    intake = Intake(store, FakeWakeUps(), key_store=store.key_store, check_payable=check)
    intake.accept([priced("A", 30_000, settled=[{"by": "Gift card", "amount": 20_000}])])
    intake.accept([priced("B", 500, settled=[{"by": "Gift card", "amount": 500}])])
    assert [amount.amount for amount, _ in check.calls] == [10_000]
    assert store.orders() == ["A", "B"]


def test_stripe_amount_limits_apply_at_intake(database: str) -> None:
    settings = Settings(
        database_url=SecretStr(database),
        broker_url=SecretStr("memory://"),
        payment_service="stripe",
        stripe_secret_key=SecretStr(SECRET_KEY),
        accept_data_loss=True,
    )
    with Runtime(settings) as runtime:
        outcomes = order_intake.intake(runtime).accept(
            [
                priced("A", 1234, currency="KWD", payment={"token": "pi_1"}),
                priced("B", 1230, currency="KWD", payment={"token": "pi_1"}),
            ]
        )
    assert [type(outcome) for outcome in outcomes] == [Refused, Accepted]
