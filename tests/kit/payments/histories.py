"""Generate random sequences of order and payment actions, and reduce failing sequences to minimal examples."""

from random import Random

from tests.kit.payments.scenario import run

OPTIONS = (
    {"automatic": 5, "manual": 3, "stored": 1, "elsewhere": 1},  # prepaid, authorized, a saved card, or not at Stripe
    {"": 5, "gift_card": 1},
    {"": 1, "multicapture": 1},
    {"": 1, "saved": 2},  # the checkout saves the card
    {"": 3, "session": 1},  # a Checkout Session instead of a PaymentIntent
    {"": 4, "unpaid": 1},  # the customer has not paid yet
    {"": 10, "too_little": 1, "too_much": 1},
    {"": 2, "split": 3, "backorder": 1},  # all, some or none of the goods are in stock
    {"": 4, "preorder": 1},
    {"": 4, "digital": 1},
    {"": 2, "carrier": 1},  # parcels ship without a pick list
    {"": 4, "low_balance": 1},  # refunds stay pending
    {"": 1, "oldest": 1},  # people at Stripe act on the oldest matching object instead of the newest
)
AT_STRIPE = {
    "pay good": 3,
    "pay bad": 1,
    "void": 2,
    "stripe_refund": 2,
    "stripe_refund 500": 2,
    "capture": 2,
    "capture 1000": 1,
    "capture 3500": 1,
    "capture 1000 false": 2,
    "capture 2500 false": 1,
    "dispute": 2,
    "dispute 800": 1,
    "decide won": 2,
    "decide lost": 2,
    "settle_refund failed": 2,
    "settle_refund succeeded": 1,
}
RADAR = {"review": 5, "warn": 2, "approve": 4, "prevent listed": 1, "prevent listed 800": 1, "prevent unlisted 800": 1}
RADAR_OPTIONS = ({"": 1, "unlink_reviews": 1}, {"": 5, "subscription": 1})
EDITS = {"add": 4, "upgrade": 3, "downgrade": 2, "remove": 1, "remove_last": 3}
EDIT_PAYMENTS = (
    {"manual": 3, "automatic": 3, "stored": 3, "paid_by": 2, "again": 1},
    {"": 3, "session": 1},
    {"": 2, "saved": 1},
    {"": 4, "unpaid": 1},
    {"": 6, "too_little": 1, "too_much": 1},
)
EDIT_RACES = {"poll": 3, "cancel": 2, "cancel 1": 2, "capture": 2, "void": 1, "stripe_refund": 1, "review": 1}
EDIT_OPTIONS = ({"": 4, "steps": 1},)
WEBHOOKS = {"webhook": 5, "webhook 1": 1, "webhook 3": 1, "poll": 4}
OPERATOR = {
    "ship": 7,
    "ship 1": 2,
    "stock cup": 1,
    "stock pot": 3,
    "cancel": 2,
    "cancel 1": 1,
    "cancel 2": 1,
    "refund": 1,
    "refund 200": 2,
    "refund_shipping": 1,
    "hold": 1,
    "release": 5,
    "collect again": 3,
    "collect written_off": 1,
    "new_payment manual": 1,
    "new_payment automatic": 1,
    "new_payment stored": 1,
}
LOST_PARCELS = {
    "claim replace": 4,
    "claim refund": 2,
    "find": 3,
    "lose": 1,
    "ship_replacement": 2,
    "cancel_replacement": 2,
}
REFUND_CHOICES = {
    "store_credit 200": 2,
    "refund_cup deduct": 2,
    "refund_cup ignore": 2,
    "refund_by_mistake 200": 1,
    "refund_by_mistake": 1,
}
DELAYS = {"wait 2": 2, "wait 130": 3, "wait 5000": 1, "wait 10050": 1, "wait 15000": 2, "lose_response": 3}
TERMS = {"immediate": 3, "retry_days": 1, "immediate retry_days": 2}
RETRIES = {
    "wait 1430": 3,
    "wait 1441": 4,
    "wait 2900": 3,
    "wait 6000": 1,
    "retry": 3,
    "lag retry": 1,
    "stop_retries": 1,
    "card good": 3,
    "card stolen": 1,
    "lose_response": 1,
}
ACCOUNT_OPTIONS = (
    {"cash": 6, "invoice": 3, "transfer": 1, "paypal": 2, "prepaid": 2, "card": 2},
    {"": 3, "gift_card": 1, "large_gift_card": 1},
    {"": 1, "split": 1},
)
ACCOUNT_CHANGES = {"cancel": 1, "cancel 1": 2, "cancel 2": 2, "remove 1": 1, "add": 3, "add paid_now": 1, "stock": 2}
ACCOUNT_MONEY = {
    "pay": 2,
    "pay 1000": 1,
    "pay_unnoticed": 2,
    "overpay 61": 1,
    "repay": 3,
    "goodwill": 4,
    "goodwill store_credit": 1,
    "refund_shipping": 1,
}
ACCOUNT_OUTCOMES = {"deliver": 5, "refuse": 3, "lose": 1, "ship": 1}
ACCOUNT_CLAIMS = {"reship": 4, "refund_parcel": 3, "find": 1}
ACCOUNT_LOSSES = {
    "lose": 5,
    "refund_parcel": 3,
    "refund_parcel last": 3,
    "find_refunded": 2,
    "find_refunded last": 2,
    "find": 1,
    "refuse": 1,
    "reship": 1,
    "ship": 1,
    "repay": 1,
}
ACCOUNT_REFUNDS = {
    "refund_unit deduct": 2,
    "refund_unit ignore": 2,
    "refund_unit ignore store_credit": 1,
    "refund_by_mistake amount": 1,
    "refund_by_mistake unit": 2,
    "take_back deduct": 2,
    "take_back ignore": 2,
    "take_back deduct store_credit": 1,
    "replace_unit": 2,
}


def generate(seed, *, edits=False, clerk=False, terms=False):
    """Return a history. With `edits`, it is the same one with order edits added, and likewise with the others."""
    rng = Random(seed)

    def pick(weights):
        return rng.choices(list(weights), list(weights.values()))[0]

    def action():
        prefix = pick({"": 7, "lag ": 1, f"race {rng.randrange(6)} ": 2})
        name = pick(enabled)
        return name if name in DELAYS else prefix + name

    # Swarm testing: with a random subset of the actions, rare combinations become likely.
    weights = AT_STRIPE | WEBHOOKS | OPERATOR | DELAYS
    enabled = dict(rng.sample(list(weights.items()), rng.choice([8, 16, len(weights)])))
    options = [option for group in OPTIONS if (option := pick(group))]
    before = [action() for _ in range(rng.choice([0, 0, 2, 5]))]
    actions = [*before, "submit", *(action() for _ in range(rng.randint(3, 24)))]
    if rng.random() < 0.4:
        options += [option for group in RADAR_OPTIONS if (option := pick(group))]
        enabled, index = RADAR, rng.randint(0, len(before) + 3)
        for _ in range(rng.randint(2, 5)):
            actions[index:index] = [action(), *["poll"] * rng.randrange(2)]
            index += rng.randint(2, 5)
    if rng.random() < 0.4:
        _insert_lost_parcel(actions, rng)
    if decisions := [index for index, words in enumerate(actions) if "decide" in words]:
        actions.insert(rng.randint(decisions[0] + 1, len(actions)), pick({"appeal": 3, "lag appeal": 1}))
    if edits:
        options += [option for group in EDIT_OPTIONS if (option := pick(group))]
        enabled, index = {"pay_edit": 1}, actions.index("submit") + 1
        actions[index - 1] = pick({"submit": 3, "lag submit": 1})
        for _ in range(rng.randint(1, 4)):
            index += rng.choice([0, 0, 1, 3])
            words = [pick({"": 4, "lag": 1}), "edit", pick(EDITS), *map(pick, EDIT_PAYMENTS)]
            actions[index:index] = [" ".join(filter(None, words)), *[action()] * ("unpaid" in words)]
            if rng.random() < 0.5:
                actions.insert(index, pick({f"race {rng.randrange(24)} {pick(EDIT_RACES)}": 4, "lose_response": 1}))
                index += 1
            index += 1
    if clerk:
        options.append("clerk")
        for _ in range(rng.randrange(3)):
            actions.insert(rng.randint(len(before) + 1, len(actions)), f"clerk {rng.randrange(4)}")
    _insert_refund_choices(actions, Random(f"refunds {seed}"))
    options = _add_terms(options, actions, Random(f"terms {seed}")) if terms else options
    return _format(options, actions)


def generate_account(seed):
    """Return a history for `accounts.py`. In each round a parcel ships, and people act before and after it arrives."""
    rng = Random(seed)

    def pick(weights, count=1):
        return rng.choices(list(weights), list(weights.values()), k=count)

    options = [option for group in ACCOUNT_OPTIONS for option in pick(group) if option]
    if {"cash", "split"} <= set(options) and rng.random() < 0.5:  # two parcels are in transit together
        start = ["ship", "stock", "ship", rng.choice(["lose", "lose last"])]
        return _format(options, _with_wait(start + pick(ACCOUNT_LOSSES, rng.randint(6, 16)), rng))
    actions = []
    for _ in range(rng.randint(1, 3)):
        actions += pick(ACCOUNT_CHANGES | ACCOUNT_MONEY, rng.randrange(4))
        actions.append("ship")
        actions += pick(ACCOUNT_CHANGES | ACCOUNT_MONEY, rng.randrange(2))
        actions += pick(ACCOUNT_OUTCOMES)
        reactions = ACCOUNT_REFUNDS if actions[-1] == "deliver" else ACCOUNT_CLAIMS
        for _ in range(rng.randrange(4)):
            actions += pick(ACCOUNT_MONEY, rng.randrange(2)) + pick(reactions)
    return _format(options, _with_corrections(_with_wait(actions, rng), rng))


def _with_corrections(actions, rng):
    """Insert payments that staff later reverse, or whose excess they keep."""
    actions = list(actions)
    for _ in range(rng.randrange(4)):
        index = rng.randint(0, len(actions))
        actions.insert(rng.randint(index, len(actions)), rng.choice(["reverse", "reverse last", "keep"]))
        actions.insert(index, rng.choice(["pay", "pay 1000", "overpay 20", "overpay 4999"]))
    return actions


def _with_wait(actions, rng):
    """In half of the histories, nobody reports one of the shipped parcels in time."""
    if rng.random() < 0.5:
        return actions
    index = 1 + rng.choice([index for index, action in enumerate(actions) if action == "ship"])
    return [*actions[:index], "wait", *actions[index:]]


def violation(history, run=run):
    """Return the message of the property that the history violates, or an empty string."""
    try:
        run(history)
    except AssertionError as error:
        return str(error)
    return ""


def shrink(history, run=run):
    """Remove actions and options for as long as the same property is violated."""
    name = violation(history, run).partition(":")[0]
    head, _, tail = history.partition(": ")
    options, actions, previous = head.split(), tail.split("; "), None
    while previous != (previous := _format(options, actions)):
        for words in (actions, options):
            for index in reversed(range(len(words))):
                word = words.pop(index)
                if violation(_format(options, actions), run).partition(":")[0] != name:
                    words.insert(index, word)
    return previous


def _add_terms(options, actions, rng):
    """Return the options with payment terms. For most orders with retries, insert a declined card and its actions."""
    terms = rng.choices(list(TERMS), list(TERMS.values()))[0].split()
    if "retry_days" in terms and rng.random() < 0.8:
        options = ["stored", *(option for option in options if option not in OPTIONS[0])]
        index = next(index for index, action in enumerate(actions) if action.endswith("submit")) + 1
        for name in rng.choices(list(RETRIES), list(RETRIES.values()), k=rng.randint(1, 7)):
            actions.insert(index, name)
            index += rng.choice([1, 1, 1, 2])
        actions.insert(0, "card empty")
    elif "automatic" in options and rng.random() < 0.7:  # a prepaid order needs no capture
        options = [rng.choice(["manual", "stored"]) if option == "automatic" else option for option in options]
    return [*options, *terms]


def _insert_lost_parcel(actions, rng):
    index = rng.randint(actions.index("submit") + 1, len(actions))
    for name in ("ship", "lose", *rng.choices(list(LOST_PARCELS), list(LOST_PARCELS.values()), k=rng.randrange(5))):
        actions.insert(index, name)
        index += rng.choice([1, 1, 2])


def _insert_refund_choices(actions, rng):
    if "ship" in actions and rng.random() < 0.4:
        for name in rng.choices(list(REFUND_CHOICES), list(REFUND_CHOICES.values()), k=rng.randint(1, 3)):
            actions.insert(rng.randint(actions.index("ship") + 1, len(actions)), name)


def _format(options, actions):
    return f"{' '.join(options)}: {'; '.join(actions)}"
