"""Which findings of a scan become alerts."""

from contextlib import nullcontext
from unittest.mock import patch

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.workers.alerts import scanner


def test_a_later_warning_does_not_replace_a_failure():
    findings = [Finding.fail("broker", "blocked", fix="free memory"), Finding.warn("broker", "full", fix="add workers")]
    assert scanner.select_alerts(findings)["broker"].why == "blocked"


def test_an_etcd_outage_keeps_the_summary_and_the_alerts_of_skipped_checks():
    before = [Finding.fail("shops", "refused", fix="renew the key"), Finding.fail("broker", "down", fix="start it")]
    during = [Finding.fail("etcd", "no quorum", fix="start it"), Finding.ok("broker", "up")]
    health = scanner.HealthScanner(nullcontext, lambda: 0.0)
    with patch.object(scanner, "examine", side_effect=[before, during]):
        health.scan()
        scan = health.scan()
    assert (scan.complete, set(scan.alerts)) == (True, {"etcd", "shops"})
