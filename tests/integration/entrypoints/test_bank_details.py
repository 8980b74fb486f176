"""An order that waits for a transfer is rejected if Orderwright's email would not say where to send the money."""

import pytest

from orderwright.application.pipeline.intake.outcomes import Accepted
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.order_intake import intake
from tests.kit.shop.bundles import CUP, SHIPPING, submission

TRANSFER = [{"by": "Transfer", "amount": CUP["amount"] + SHIPPING, "paid_later": True}]
SMTP = "smtp://127.0.0.1:9"
CATALOG = """msgctxt "payment_instructions"
msgid "Please quote the order number {order} with your payment."
msgstr "Please pay to IBAN DE00 0000, and quote {order}."
"""


@pytest.mark.parametrize(
    ("mail", "catalog", "fields", "is_accepted"),
    [
        (SMTP, "", {}, False),
        (SMTP, CATALOG, {}, True),
        (SMTP, CATALOG, {"language": "de"}, False),
        (SMTP, CATALOG, {"language": "it"}, True),  # this customer gets the English texts
        (SMTP, "", {"wait_for_payment": False}, True),
        ("none", "", {}, True),
    ],
)
def test_the_email_needs_the_shops_own_instructions(database, tmp_path, mail, catalog, fields, is_accepted):
    (tmp_path / "en.po").write_text(catalog)
    values = {
        "database_url": database,
        "accept_data_loss": True,
        "mail_service": mail,
        "customer_translations": tmp_path,
    }
    order = submission(CUP, payment=None, settled=TRANSFER, **{"wait_for_payment": True, **fields})
    with Runtime(load(values, environment={})[0]) as runtime:
        [outcome] = intake(runtime).accept([order])
    assert isinstance(outcome, Accepted) == is_accepted
    assert is_accepted or "payment_instructions" in str(outcome)
