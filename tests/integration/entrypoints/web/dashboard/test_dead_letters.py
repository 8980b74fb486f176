"""Dashboard dead letter views: retry previews, single actions and bulk operations."""

import re

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Poison
from orderwright.entrypoints.web.dashboard import dead_letters
from tests.kit.shop.dead_letters import create_dead_letters
from tests.kit.shop.pipeline import PostgresPipeline, drive
from tests.kit.web.browser import Browser


def test_dead_letter_page_previews_and_performs_a_retry(shop: PostgresPipeline, admin: Browser) -> None:
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    assert "nonsense" in admin.page("/dead-letters").text
    assert "No dead letters match" in admin.page("/dead-letters?q=step%3Dcapture").text
    assert "unknown field" in admin.page("/dead-letters?q=colour%3Dred", 409).text
    page = admin.page("/dead-letter/1").text
    assert "A retry would try again to check the order" in page
    assert "would make the request AssessRisk" in page
    assert admin.submit("/dead-letter/1", "/retry/").status_code == 409
    assert "Retry requested" in admin.follow(admin.submit("/dead-letter/1", "/retry/", note="fixed"))
    drive(shop, lambda: shop.closed("o1"))


def test_dead_letter_can_be_retried_from_the_order_page(shop: PostgresPipeline, admin: Browser) -> None:
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    page = " ".join(admin.page("/order/o1?events=all").text.split())
    assert "Check the order failed 1" in page
    assert "Retry requested" in admin.follow(admin.submit("/order/o1", "/retry/", note="fixed"))
    drive(shop, lambda: shop.closed("o1"))


def test_discarded_dead_letter_can_be_restored(shop: PostgresPipeline, admin: Browser) -> None:
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    assert "Discarded without a retry" in admin.follow(admin.submit("/dead-letter/1", "/discard/", note="a test order"))
    assert "No dead letters." in admin.page("/dead-letters").text
    restored = admin.follow(admin.submit("/dead-letter/1", "/restore/", note="no test after all"))
    assert "is a dead letter again" in restored
    assert "a test order" not in restored
    assert "a test order" in admin.page("/dead-letter/1?reveal=1").text


@pytest.mark.parametrize(("happened", "event"), [("yes", "Captured"), ("no", "OperationNotDone")])
def test_operator_resolves_an_unknown_outcome(
    shop: PostgresPipeline, admin: Browser, happened: str, event: str
) -> None:
    create_dead_letters(shop, outside.CapturePayment, OutcomeUnknown("stored", remembered=True), "o1")
    contradictory = admin.review("/dead-letter/1", "/resolve/", happened="no", reference="cap_1", note="checked")
    assert 'id="error-reference"' in contradictory.text
    review = admin.confirm(contradictory, happened=happened, reference="cap_1" if happened == "yes" else "")
    effect = "€44.99 captured" if happened == "yes" else "the capture call had no effect"
    assert effect in review.text
    assert event not in shop.event_types("o1")
    assert effect in admin.follow(admin.confirm(review))
    assert "Already resolved" in admin.follow(admin.confirm(review))
    assert event in shop.event_types("o1")


def test_the_review_says_that_a_request_which_may_still_arrive_keeps_its_key(
    shop: PostgresPipeline, admin: Browser
) -> None:
    create_dead_letters(shop, outside.CapturePayment, OutcomeUnknown("lost"), "o1")
    review = admin.review("/dead-letter/1", "/resolve/", happened="no", note="checked")
    assert "the same idempotency key" in review.text
    admin.follow(admin.confirm(review))
    assert {"StepRetried", "OperationNotDone"}.intersection(shop.event_types("o1")) == {"StepRetried"}


def test_discarded_dead_letters_can_be_bulk_restored_but_not_retried(shop: PostgresPipeline, admin: Browser) -> None:
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1", "o2")
    admin.submit("/dead-letters", "/dead-letters", operation="discard", note="test orders", count="2")
    assert "No dead letters." in admin.page("/dead-letters").text
    discarded_path = "/dead-letters?q=state%3Ddiscarded"
    assert "state%3Ddiscarded" in admin.get(discarded_path).text.partition("By cause")[2].partition("</table>")[0]
    rejected = admin.submit(discarded_path, "/dead-letters", operation="retry", note="x", count="2")
    assert "Cannot retry dead letters in this state" in rejected.text
    assert (
        "2 of 2 dead letters processed"
        in admin.submit(discarded_path, "/dead-letters", note="no tests after all", count="2").text
    )
    assert len(shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'")) == 2


def test_bulk_operation_runs_in_batches(
    shop: PostgresPipeline, admin: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "MAX_BATCH_SIZE", 2)
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1", "o2", "o3")
    assert "3 dead letters match" in admin.submit("/dead-letters", "/dead-letters", note="fixed", count="2").text
    first = admin.submit("/dead-letters", "/dead-letters", note="fixed", count="3")
    assert "2 of 3 dead letters processed" in first.text
    assert len(shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'")) == 1
    assert "Finished" in admin.confirm(first).text
    drive(shop, lambda: shop.closed("o1", "o2", "o3"))


@pytest.mark.parametrize("error", [Poison("run `orderwright doctor`"), OutcomeUnknown("E_TIMEOUT")])
def test_codes_and_commands_are_only_in_the_collapsed_details(
    shop: PostgresPipeline, admin: Browser, error: Exception
) -> None:
    create_dead_letters(shop, outside.CapturePayment, error, "o1")
    before, details, after = re.split("</?details.*?>", admin.get("/dead-letter/1").text.partition("<main")[2])
    assert "<h1>Could not " in before
    for text in (str(error), "Dead letter", "CapturePayment"):
        assert text in details
        assert text not in before + after
