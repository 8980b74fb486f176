"""Follow "Sell subscriptions" with the pytest fixture and the real command line."""

from datetime import UTC, datetime, timedelta

import pytest

from orderwright.commands import ChangePaymentToken
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_settings  # noqa: F401
from tests.kit.docs.page import Page, run
from tests.kit.fixtures.shops import orderwright_server, orderwright_template  # noqa: F401
from tests.kit.program import Program

PAGE = Page("docs/how-to/subscriptions.md")
DAY = timedelta(days=1, minutes=1)
ADDRESS = {"name": "Example Customer", "street": "Torstr. 1", "postal_code": "10119", "city": "Berlin", "country": "DE"}


def subscription(number):
    customer = {"customer_id": f"C-{number}", "email": f"customer{number}@example.com", "address": ADDRESS}
    return {"id": number, "sku": "TEA", "price": 1500, "card": "tok_visa_4242", **customer}


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    orderwright_pipeline.receive_stock("TEA", 9)
    return orderwright_pipeline


@pytest.fixture
def shop(pipeline):
    names = {}
    exec(PAGE.blocks("python")[0], names)
    yield names
    names["client"].close()


def wait(pipeline, days):
    for _ in range(days):
        pipeline.advance_time(DAY)
        pipeline.run_until_idle(ship=False)


def test_an_early_renewal_is_charged_on_its_day_or_lapses_after_the_last_retry(shop, pipeline):
    day = datetime.now(UTC).date() + timedelta(days=3)
    for number in (1, 1, 2):
        shop["renew"](subscription(number), day)
    shop["renew"](subscription(3), day - timedelta(days=1))
    wait(pipeline, 1)
    assert shop["state"](subscription(3), day - timedelta(days=1)) == "open"
    wait(pipeline, 1)
    assert shop["state"](subscription(3), day - timedelta(days=1)) == "paid"

    pipeline.configure_services(soft_decline_share=1, soft_recovery_share=0)
    wait(pipeline, 7)
    assert [shop["state"](subscription(number), day) for number in (1, 2)] == ["open", "open"]
    pipeline.configure_services(soft_decline_share=0)
    shop["client"].execute(ChangePaymentToken(f"SUB-2-{day}", token="tok_new"))
    pipeline.run_until_idle(ship=False)
    pipeline.configure_services(soft_decline_share=1)
    wait(pipeline, 1)
    assert [shop["state"](subscription(number), day) for number in (1, 2)] == ["lapsed", "paid"]
    assert len(shop["client"].get_order(f"SUB-1-{day}").declines) == 4


@pytest.mark.process
def test_staff_list_retry_and_stop_the_declined_renewals(shop, pipeline, tmp_path):
    client, day = shop["client"], datetime(2026, 3, 1, tzinfo=UTC).date()
    pipeline.configure_services(soft_decline_share=1, soft_recovery_share=0)
    for number in (7, 8):
        shop["renew"](subscription(number), day)
    pipeline.run_until_idle()
    program = Program(tmp_path, {"DATABASE_URL": pipeline.database_url})
    listing, retry, stop = PAGE.blocks("sh")[0].splitlines()

    assert len(run(program, f"{listing} --json").json()) == 2
    assert "2 of 2 payments would be retried" in run(program, f"{retry} --dry-run").err
    assert "2 of 2 payments retried" in run(program, retry).err
    pipeline.run_until_idle()
    assert "the order is cancelled at" in run(program, stop).err
    stopped, other = (client.get_order(f"SUB-{number}-{day}") for number in (7, 8))
    assert (len(stopped.declines), stopped.next_retry_at) == (2, None)
    assert other.next_retry_at == other.declines[0].at + timedelta(days=1)
    shown = run(program, f"orderwright orders show {other.order_id}").out
    assert "will be tried again at" in shown
    assert shown.count("insufficient_funds") >= 2
    assert "1, 3, 7" in shown
