"""Dead letters at the pages: what a retry would do, and every decision about one or all."""

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Poison
from orderwright.entrypoints.web.dashboard import dlq_bulk
from tests.entrypoints.web.dashboard.browser import Browser
from tests.support.shop import PostgresShop, drive


def die(shop: PostgresShop, kind: type[outside.Request], error: Exception, *orders: str) -> None:
    """Let these orders have a dead letter each."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place(*orders)
    shop.world.faults[kind] = [error] * 3 * len(orders)
    worker = shop.worker()
    shop.wake(worker, *orders)
    drive(shop, lambda: len(shop.store.dead_letters()) == len(orders))
    shop.world.faults.clear()


def test_a_letter_tells_what_a_retry_would_do_and_does_it(shop: PostgresShop, here: Browser) -> None:
    die(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    assert "nonsense" in here.page("/letters").text
    assert "None match" in here.page("/letters?q=step%3Dcapture").text
    assert "unknown field" in here.page("/letters?q=colour%3Dred", 409).text
    page = here.page("/letter/1").text
    assert "It would try again to assess the fraud risk" in page
    assert "would make the request AssessRisk" in page
    assert here.send("/letter/1", "/retry/").status_code == 409
    assert "It was tried again" in here.said(here.send("/letter/1", "/retry/", note="mended"))
    drive(shop, lambda: shop.closed("o1"))


def test_what_failed_is_tried_again_from_the_page_of_its_order(shop: PostgresShop, here: Browser) -> None:
    die(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    page = " ".join(here.page("/order/o1").text.split())
    assert "Assess the fraud risk dead 1" in page
    assert "It was tried again" in here.said(here.send("/order/o1", "/retry/", note="mended"))
    drive(shop, lambda: shop.closed("o1"))


def test_a_discard_is_taken_back(shop: PostgresShop, here: Browser) -> None:
    die(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    assert "It was discarded" in here.said(here.send("/letter/1", "/discard/", note="a test order"))
    assert "None." in here.page("/letters").text
    restored = here.said(here.send("/letter/1", "/restore/", note="no test after all"))
    assert "What has changed" in restored
    assert "a test order" not in restored
    assert "a test order" in here.page("/letter/1?open=1").text


@pytest.mark.parametrize(("answer", "event"), [("yes", "Captured"), ("no", "OperationNotDone")])
def test_an_unknown_outcome_is_found_out_by_a_person(
    shop: PostgresShop, here: Browser, answer: str, event: str
) -> None:
    die(shop, outside.CapturePayment, OutcomeUnknown("lost"), "o1")
    forms = {form[1].get("happened"): form for form in here.page("/letter/1").forms}
    given, values = forms[answer]
    typed = {**values, "reference": "cap_1", "note": "it is in their books"}
    assert "Somebody found out" in here.said(here.post(given["action"] or "", typed))
    assert event in shop.names("o1")


def test_what_was_discarded_is_restored_as_a_whole_and_can_not_be_tried_again(
    shop: PostgresShop, here: Browser
) -> None:
    die(shop, outside.AssessRisk, Poison("nonsense"), "o1", "o2")
    here.send("/letters", "/letters", verb="discard", note="test orders", count="2")
    assert "None." in here.page("/letters").text
    there = "/letters?q=state%3Ddiscarded"
    assert "state%3Ddiscarded" in here.get(there).text.partition("By cause")[2].partition("</table>")[0]
    refused = here.send(there, "/letters", verb="retry", note="x", count="2")
    assert "you cannot retry letters of this state" in refused.text
    assert "2 of 2 letters are done" in here.send(there, "/letters", note="no tests after all", count="2").text
    assert len(shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'")) == 2


def test_all_that_match_are_decided_about_in_steps(
    shop: PostgresShop, here: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dlq_bulk, "AT_ONCE", 2)
    die(shop, outside.AssessRisk, Poison("nonsense"), "o1", "o2", "o3")
    assert "these are 3 letters" in here.send("/letters", "/letters", note="mended", count="2").text
    first = here.send("/letters", "/letters", note="mended", count="3")
    assert "2 of 3 letters are done" in first.text
    assert len(shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'")) == 1
    [(given, values)] = type(here.page("/letters"))(first.text).forms
    assert "That was all" in here.post(given["action"] or "", values).text
    drive(shop, lambda: shop.closed("o1", "o2", "o3"))
