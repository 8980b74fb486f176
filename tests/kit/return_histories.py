"""Generate random commands for an order and its replacement orders. Many are invalid and must be refused."""

from contextlib import closing, suppress
from random import Random

from orderwright import commands as c
from orderwright.application.back_office.payments.refund_commands import WithdrawRefund
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Fee, Service, SettledElsewhere
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.values import OrderLine
from tests.kit.orders import eur
from tests.kit.shop.shop import Shop

ACTIONS = 40


def violations(seed):
    """Run one history and return the violated properties. Prints each applied command."""
    random, orders = Random(seed), ["o1"]
    with closing(Shop()) as shop:
        for sku in ("cup", "pot", "mug"):
            shop.receive(sku, random.randint(2, 8), random.choice(["north", "south"]))
        shop.submit(**_order(random))
        for index in range(ACTIONS):
            order_id = random.choice(orders)
            if random.random() < 0.4:
                with suppress(CommandRefused):
                    shop.ship(
                        order_id, random.choice(["delivered", "delivered", "lost", "returned", None]), _lines(random)
                    )
            if replacement := _execute(shop, _command(random, shop.view(order_id)), f"k{index}"):
                orders.append(replacement)
        dead = [f"dead letter: {job.last_error}" for job in shop.store.runs() if job.state == "dead"]
        return shop.violations() + dead


def _order(random):
    """Return the fields of an order that may have tax, discounts, fees, a digital line, store pickup and any payment."""
    step, share = random.choice([1, 1, 1, 50]), random.choice([0, -150, 100])
    lines = (
        OrderLine(number=1, sku="cup", quantity=3, amount=1000 + share, share=share, tax=160),
        OrderLine(number=2, sku="pot", quantity=1, amount=3000, discount=500, digital=random.random() < 0.25),
    )
    fees = random.choice([(), (Fee(name="gift wrap", amount=250),)])
    total = sum(part.amount for part in (*lines, *fees)) + 500
    gift_card = random.choice([0, 0, 0, 2000, total])
    settled = [SettledElsewhere(by="gift card", amount=gift_card)] if gift_card else []
    rest = total - gift_card
    way = random.choice(["card", "card", "card", "cash", "invoice"]) if rest else "card"
    if way != "card":
        settled.append(SettledElsewhere(by=way, amount=rest, paid_later=way == "invoice"))
    return {
        "lines": lines,
        "shipping": eur(500),
        "fees": fees,
        "total": eur(total),
        "tax": max(0, share),
        "discount": max(0, -share),
        "amount_step": step,
        "settled": tuple(settled),
        "cash_on_delivery": rest if way == "cash" else 0,
        "service": Service.PICK_UP if random.random() < 0.25 else Service.STANDARD,
    }


def _execute(shop, command, key):
    """Check that the dry run predicts the result and that a repetition changes nothing."""
    try:
        preview = shop.handler.execute(command, actor="staff", key=key, dry_run=True)
    except CommandRefused:
        return None
    assert shop.do(command, key=key) == preview
    if preview.applied:
        print(command, preview.effect)  # noqa: T201 - pytest shows it on failure
        assert shop.do(command, key=key).status == "duplicate"
    return preview.effect.replacement_id


def _debts(view):
    return [item for item in order_items(view) if item.kind is Kind.MONEY_OWED]


def _lines(random):
    return random.choice([None, None, None, {1: 1}, {1: 1}, {1: 2}, {2: 1}, {1: 1, 2: 1}])


def _command(random, view):
    order_id, lines, flag = view.order_id, _lines(random), random.random() < 0.75
    number = max(1, len(view.returns.by_number) - random.choice([0, 0, 0, 1, 2]))
    terms = random.choice(
        [
            {"resolution": "refund"},
            {"resolution": "refund", "fee": 100, "shipping": not flag},
            {"resolution": "refund", "outside_gateway": True},
            {"resolution": "replace"},
            {"resolution": "replace"},
            {"resolution": "replace", "skus": {1: "mug"}},
            {"resolution": "none"},
        ]
    ) | {"earlier_refunds": random.choice([None, "deduct", "ignore"])}
    choices = {"earlier_refunds": terms["earlier_refunds"], "outside_gateway": random.random() < 0.25}
    problem, parcel = (
        random.choice([None, None, *c.ParcelProblem]),
        random.randint(1, max(view.fulfillments, default=1)),
    )
    weighted = [
        (5, c.CreateReturn(order_id, lines=lines, approve=flag, label=random.random() < 0.2)),
        (3, random.choice([c.ApproveReturn, c.RejectReturn, c.CancelReturn])(order_id, number=number)),
        (3, c.ReceiveReturn(order_id, number=number, restock=flag, lines=lines, damaged=_lines(random))),
        (4, c.ReceiveReturn(order_id, number=number, restock=flag, lines=lines, **terms)),
        (3, c.SettleReturn(order_id, number=number, **terms)),
        (4, c.ResolveParcel(order_id, parcel=parcel, problem=problem, lines=lines, restock=not flag, **terms)),
        (2, c.RefundOrder(order_id, lines=lines, amount=250 if flag and not lines else None, **choices)),
        (1, WithdrawRefund(order_id, number=random.randint(1, 3))),
        (1, c.CollectPayment(order_id, how="elsewhere", amount=None if flag else 1000)),
        *((2, c.SettleMoneyOwed(order_id, item=item.key, note="repaid")) for item in _debts(view)),
        (3 if view.returns.link else 0.3, c.CancelOrder(order_id, lines=lines)),
        (6 if view.order.cancelled else 0, c.ResolveCancelledReplacement(order_id, **terms)),
    ]
    return random.choices([command for _, command in weighted], [weight for weight, _ in weighted])[0]
