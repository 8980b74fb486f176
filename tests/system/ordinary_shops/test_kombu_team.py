"""A week of a team with a kombu producer on RabbitMQ, two workers, a payment adapter, a custom step and a projection.

The team's code is in `kombu_team.py`. The intake and the dead-letter consumer read from RabbitMQ in their own threads.
"""

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from threading import Thread

import pytest
from kombu import Connection

from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.infrastructure.messaging.wakeups import QUEUES
from tests.kit.postgres.projections import execute
from tests.kit.waiting import await_that
from tests.system.ordinary_shops import kombu_team
from tests.system.ordinary_shops.fake_teampay import DECLINED_CARD, TeamPay, serving_teampay
from tests.system.ordinary_shops.final_checks import Money, check_attention, check_money, check_stock
from tests.system.ordinary_shops.installation import Installation

CODE = kombu_team.__name__
PRICES = {"MUG": 1200, "PEN": 2500, "BOARD": 3900}
SHIPPING = 490
ADDRESS = {"name": "Example Customer", "street": "Torstr. 1", "postal_code": "10119", "city": "Berlin", "country": "DE"}
RECEIVED = """SELECT (SELECT count(*) FROM events WHERE type = 'OrderPlaced'),
    (SELECT count(*) FROM dead_letters WHERE kind = 'message' AND original_of IS NULL)"""


@pytest.mark.night
def test_a_week_with_a_producer_separate_workers_and_custom_code(
    shop: Installation, team: "Team", teampay: TeamPay
) -> None:
    # Before the week, the team sets up, checks its adapter, and then clears the check's payments at TeamPay.
    shop.init(
        f"--payment-service {CODE}:PROVIDER --carrier-service manual --warehouse-service manual"
        " --risk-service none --mail-service none --time-zone Europe/Berlin",
        broker_url=team.broker_url,
        provider_teampay_url=teampay.url,
    )
    shop.configure(f'custom_steps = ["{CODE}:engraving_v1"]\nprojections = ["{CODE}:DemandV1"]')
    shop.run(f"services check payment --token card_ok --declined {DECLINED_CARD}")
    shop.clock.advance(timedelta(hours=1))
    assert "unknown here" in shop.run("reconcile", code=1)
    teampay.payments.clear()
    shop.run("broker setup")
    team.start_consumers()
    shop.start(workers=2)
    execute(shop.database_url, "CREATE VIEW best_sellers AS SELECT sku, units FROM demand")
    for sku in PRICES:
        shop.run(f"stock receive MAIN {sku} 50 --delivery truck-1")

    # Monday: the producer repeats an order, truncates a message, and sends a wrong total.
    truncated = json.dumps(order(7))[:40]
    wrong_total = order(8) | {"total": 1}
    team.publish(*orders(1, 5), order(3), truncated, wrong_total, order(6), rejected=[truncated, wrong_total])
    assert shop.rows("dlq list reason~T-8")[0]["id"] == 2
    team.publish(order(7))
    shop.run("dlq discard 1 --reason 'published again'")
    shop.run("dlq edit 2 --file - --reason 'wrong total' --retry", input=json.dumps(order(8)))
    team.await_intake(order(8))
    shop.wait_until(16)
    team.ship(1, 8)

    # Tuesday: a card is declined, and the custom step fails for one of three engravings.
    shop.wait_until(9)
    team.publish(order(9, card=DECLINED_CARD), order(10, text="Zoë"), *orders(11, 14))
    shop.wait(minutes=1)
    team.publish(order(15, text="Happy birthday"), order(16, text="Thank you"))
    shop.wait(minutes=10, every=timedelta(minutes=1))
    [failed_step] = shop.rows("dlq list")
    assert "'ascii' codec can't encode" in shop.run(f"dlq show {failed_step['id']}")
    shop.wait_until(16)
    team.ship(11, 15)

    # Wednesday: the team deploys the fix and retries the step. One customer sends another card, and one cancels.
    shop.wait_until(9)
    team.install("engraving_v1", "engraving_v2")
    shop.start(workers=2)
    shop.run(f"dlq retry {failed_step['id']} --reason 'UTF-8 is deployed'")
    Path("token").write_text("card_ok", encoding="ascii")
    shop.run("orders change T-9 --payment-token-file token")
    shop.run("orders cancel T-16 --reason customer")
    team.publish(*orders(17, 22))
    shop.wait_until(16)
    team.ship(9, 10)

    # A worker is killed after TeamPay has captured, and before it stores the result. The other one looks it up.
    captured = teampay.total("captured")
    teampay.lookups.clear()
    shop.kill_worker_when(lambda: teampay.total("captured") > captured)
    team.ship(17, 22)
    shop.wait(minutes=1)
    assert len(shop.workers) == 1
    assert teampay.lookups
    assert teampay.total("captured") == captured + price(orders(17, 22))
    shop.start_worker()

    # Thursday: TeamPay is down for an hour, while orders arrive, a parcel ships and a board comes back.
    shop.wait_until(9)
    team.publish(order(23))
    teampay.is_down = True
    team.publish(*orders(24, 28))
    team.ship(23, 23)
    shop.run("returns create T-5 --line 1:1 --reason wrong_size")
    shop.run("returns receive T-5 1 --restock --refund")
    shop.wait(minutes=1, every=timedelta(seconds=10))
    shop.wait(minutes=59, every=timedelta(minutes=15))
    [outage] = shop.open_items()
    assert "TeamPay returned 503" in shop.run(outage.actions[-1].command.removeprefix("orderwright "))
    assert "calls failed" in shop.run("breakers history payment")
    teampay.is_down = False
    shop.wait(minutes=10, every=timedelta(minutes=1))
    shop.wait_until(16)
    team.ship(24, 28)

    # Friday: the projection must no longer count cancelled units. Orders arrive between all steps of the change.
    shop.wait_until(9)
    team.install("DemandV1", "DemandV2")
    shop.run("replay demand --no-switch")
    team.publish(*orders(29, 32))
    shop.run("orders cancel T-30 --reason customer")
    assert team.best_sellers() == units(orders(1, 32))
    assert "units: " in shop.run("projections diff demand")
    team.publish(*orders(33, 35))
    with shop.tolerating_stopped_projections():
        shop.run("projections switch demand")
        team.publish(*orders(36, 38))
        assert team.best_sellers() == units(orders(1, 35)) - units([order(16), order(30)])
    shop.start(workers=2)
    team.publish(*orders(39, 40))
    shop.wait_until(16)
    team.ship(29, 29)
    team.ship(31, 40)

    # Sunday night: everything agrees.
    shop.wait(days=2, hours=7)
    sold = [order(number) for number in range(1, 41) if number not in {16, 30}]
    ledger = Money(teampay.total("captured"), teampay.total("refunded"))
    check_money(shop, Money(price(sold), PRICES["BOARD"]), ledger=ledger)
    assert (len(teampay.payments), teampay.total("open")) == (40, 0)
    shop.run("reconcile")
    check_stock(shop, Counter(dict.fromkeys(PRICES, 50)) - units(sold) + Counter(BOARD=1))
    assert team.best_sellers() == units(sold)
    shop.run("replay demand --verify")
    assert sorted(text.decode() for text in kombu_team.WORKSHOP.values()) == ["Happy birthday", "Zoë"]
    check_attention(
        shop,
        [
            ("dead-letter-1", "dead_letter"),  # the truncated message
            ("dead-letter-2", "dead_letter"),  # the wrong total
            ("T-9", "hold"),  # the declined card
            ("step:engraving", "breaker"),  # the step's bug, while it could be an outage
            ("T-10", "dead_letter"),  # the same bug, once other engravings had worked
            ("payment", "breaker"),  # TeamPay's outage, which ended by itself
        ],
    )


def order(number: int, *, card: str = "card_ok", text: str = "") -> dict:
    """Return an order of one or two units. Every fourth order also has a second product."""
    skus = list(PRICES)
    quantities = {skus[number % 3]: 1 + number % 2}
    if number % 4 == 0:
        quantities[skus[(number + 1) % 3]] = 1
    lines = [{"sku": sku, "quantity": count, "amount": count * PRICES[sku]} for sku, count in quantities.items()]
    lines[0]["text"] = text
    return {
        "order_id": f"T-{number}",
        "currency": "EUR",
        "lines": lines,
        "shipping": SHIPPING,
        "total": SHIPPING + sum(line["amount"] for line in lines),
        "email": f"customer{number}@example.com",
        "ship_to": ADDRESS,
        "payment": {"token": card},
    }


def orders(first: int, last: int) -> list[dict]:
    return [order(number) for number in range(first, last + 1)]


def price(documents: Iterable[dict]) -> int:
    return sum(document["total"] for document in documents)


def units(documents: Iterable[dict]) -> Counter[str]:
    return Counter(line["sku"] for document in documents for line in document["lines"] for _ in range(line["quantity"]))


class Team:
    """What the team does outside Orderwright's commands."""

    def __init__(self, shop: Installation, broker_url: str, stack: ExitStack) -> None:
        self.broker_url = broker_url
        self._shop = shop
        self._stack = stack
        self._order_ids: set[str] = set()
        self._rejected = 0

    def start_consumers(self) -> None:
        """Run the intake and the dead-letter consumer. Other tests share the broker, so its queues start and end empty."""
        self._purge_queues()
        self._stack.callback(self._purge_queues)
        runtime = self._stack.enter_context(Runtime(load({})[0]))
        for consumer in (processes.intake_consumer(runtime), processes.dead_letter_consumer(runtime)):
            thread = Thread(target=consumer.run, daemon=True)
            thread.start()
            self._stack.callback(thread.join)
            self._stack.callback(consumer.stop)

    def publish(self, *messages: dict | str, rejected: Sequence[dict | str] = ()) -> None:
        kombu_team.publish(self.broker_url, *messages)
        self._rejected += len(rejected)
        self.await_intake(*(message for message in messages if message not in rejected))

    def await_intake(self, *accepted: dict) -> None:
        """Wait until these orders and the rejected messages are stored, then let the workers work."""
        self._order_ids.update(document["order_id"] for document in accepted)
        expected = [(len(self._order_ids), self._rejected)]
        await_that(lambda: execute(self._shop.database_url, RECEIVED) == expected, within_s=60)
        self._shop.work()

    def ship(self, first: int, last: int) -> None:
        """Report the parcels of these orders with the tracking file of the carrier's portal."""
        rows = [f"T-{number},JJD{number:010}\n" for number in range(first, last + 1)]
        Path("tracking.csv").write_text("".join(["order_id,tracking\n", *rows]), encoding="ascii")
        self._shop.run("parcels shipped --file tracking.csv --carrier DHL")

    def install(self, old: str, new: str) -> None:
        """Install new code. Commands use it at once, and running processes after a restart."""
        settings = Path("orderwright.toml")
        settings.write_text(settings.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")

    def best_sellers(self) -> Counter[str]:
        return Counter(dict(execute(self._shop.database_url, "SELECT sku, units FROM best_sellers")))

    def _purge_queues(self) -> None:
        with Connection(self.broker_url) as connection:
            for queue in (*QUEUES, DEAD_QUEUE):
                connection.default_channel.queue_purge(queue)


@pytest.fixture
def team(rabbitmq: str, shop: Installation) -> Iterator[Team]:
    kombu_team.WORKSHOP.clear()
    with ExitStack() as stack:
        yield Team(shop, rabbitmq, stack)


@pytest.fixture
def teampay() -> Iterator[TeamPay]:
    with serving_teampay() as account:
        yield account
