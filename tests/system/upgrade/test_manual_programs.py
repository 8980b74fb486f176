"""The programs in the manual of release 0.6.0 give the same results with that release and with this checkout."""

import sys

import pytest

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute, run
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import RELEASE_0_6_0, await_event, checkout_release

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

CHECKOUT = """
import os, psycopg, orderwright.outbox

connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
connection.execute("CREATE TABLE baskets (id int, submitted bool)")
orderwright.outbox.create_table(connection)
basket_id = 1
order = ORDER | {"order_id": "OUTBOX-1"}
"""
USE_THE_MODULES = """
import shop_api, test_daily_revenue

print(status.state)
test_daily_revenue.test_a_refund_reduces_revenue()
for changes in ({"order_id": "WEB-1", "tags": ["b2b"]}, {"customer_id": "another"}):
    try:
        print(asyncio.run(shop_api.place_order(ORDER | changes)).status)
    except shop_api.HTTPException as error:
        print(error.status_code)
"""
KNIFE = order_line(
    0,
    order_id="KNIFE-1",
    lines=[{"sku": "KNIFE/1", "quantity": 1, "amount": 500}],
    ship_to={"name": "Example Customer", "street": "Rue 1", "city": "Paris", "country": "FR"},
)


def write_programs(source, directory):
    """Write the manual's modules, and join its fragments into `main.py`."""
    names = ("python-client", "submit-orders", "event-feed", "custom-steps", "business-rules")
    pages = {name: Page(f"{source}/docs/how-to/{name}.md") for name in names}
    for page in pages.values():
        page.write_files(directory)
    (directory / "orderwright.toml").write_text(
        'custom_steps = ["shop_steps:engraving", "shop_steps:approval"]\n'
        'hold_rule = "shop_rules:hold_reason"\n'
        'projections = ["daily_revenue:DailyRevenue"]\n'
    )
    client = pages["python-client"].blocks("python")[:3]
    outbox = pages["submit-orders"].blocks("python")[:2]
    (directory / "main.py").write_text("\n".join([*client, CHECKOUT, *outbox, USE_THE_MODULES]))


@pytest.mark.parametrize("release", ["old", "new"])
def test_the_programs_give_the_released_results(release, empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old = checkout_release(RELEASE_0_6_0, tmp_path, environment)
    cli, source = (old, old.source) if release == "old" else (Program(tmp_path, environment), ROOT)
    python = Program(tmp_path, environment | {"PYTHONPATH": str(source / "src")}, command=[sys.executable])
    write_programs(old.source, tmp_path)
    run(cli, "migrate up")
    run(cli, "stock receive MAIN CUP-GREEN 10 --delivery D-1")
    with cli.running("projector"):
        run(cli, "projections wait --timeout 60")

    output = run(python, "main.py").out.splitlines()
    assert output == ["placed []", "10", "applied", "SHOP-1 OTHER", "held", "pending", "placed", "422"]

    assert cli.call("submit", "-", stdin=KNIFE).code == 0
    with python.running("announce.py") as subscriber:
        subscriber.await_output("KNIFE-1")
        announced = subscriber.stop().err
    assert announced == "New order SHOP-1: CUP-GREEN\nNew order WEB-1: CUP-GREEN\nNew order KNIFE-1: KNIFE/1\n"

    with cli.running("worker"), cli.running("projector"):
        await_event(cli, "HoldPlaced", "order-KNIFE-1")
        await_that(
            lambda: execute(empty_database, "SELECT 1 FROM events WHERE type = 'CustomStepStarted'"), within_s=60
        )
        run(cli, "steps complete WEB-1 approval")
        await_event(cli, "OrderClosed", "order-WEB-1")
        run(cli, "projections wait --timeout 60")
    assert execute(empty_database, "SELECT currency, net FROM daily_revenue") == [("EUR", 3080)]
