"""Every action of a needs-attention item has a CLI command that parses, and a button that opens a page."""

import shlex

import pytest
import typer.main
from werkzeug.routing import Map, Rule

from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition
from orderwright.domain.values import Money, Units
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.action_buttons import buttons
from orderwright.entrypoints.web.dashboard.routes import ROUTES

ORDER_ID = "Jo's order #1"
PLACEHOLDERS = {
    "QUANTITY": "3",
    "GRAMS": "500",
    "DATE": "2030-01-31",
    "LINE:QUANTITY": "1:3",
    "FILE": __file__,
    "...": "--note=text",
}


def example(name):
    return Action(
        name,
        encode_id(ORDER_ID),
        item="parcel-2",
        parcel=2,
        number=4,
        step="engrave",
        hold="legal",
        reason="" if name is ActionName.RELEASE_HOLD else "lost",
        amount=Money(amount=500, currency="EUR"),
        units=(Units(line=1, sku="cup", quantity=2),),
        warehouse="north",
        sku=encode_id("tea cup"),
        quantity=2,
        delivery="PO 7",
        service="main",
        earlier_refunds="deduct" if name is ActionName.DECIDE_REFUND else None,
    )


@pytest.fixture(scope="module")
def cli():
    return typer.main.get_command(app)


@pytest.mark.parametrize("name", ActionName)
def test_an_action_has_a_cli_command_that_parses(cli, name):
    program, *words = [PLACEHOLDERS.get(word, word) for word in shlex.split(example(name).command)]
    command = cli
    while hasattr(command, "commands"):
        command = command.commands[words.pop(0)]
    context = command.make_context(program, words)
    assert context.params.get("order_id") in (None, ORDER_ID, [ORDER_ID], (ORDER_ID,))


@pytest.mark.parametrize("name", ActionName)
def test_an_action_has_a_button_that_opens_a_page(name):
    [button] = buttons([example(name)])
    [route] = [route for route in ROUTES if route.name == button.route]
    urls = Map([Rule(route.path.replace("<key:", "<path:"), endpoint=route.name)]).bind("localhost")
    assert route.method == "GET"
    assert urls.build(route.name, button.arguments)


def test_every_condition_has_words():
    assert all(condition.clause for condition in Condition)


def test_actions_of_one_form_share_a_button_and_dismiss_comes_last():
    names = (ActionName.DISMISS, ActionName.CHARGE_AGAIN, ActionName.WRITE_OFF_PAYMENT)
    assert [button.title for button in buttons(map(example, names))] == ["Resolve payment", "Dismiss"]
