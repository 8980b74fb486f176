"""`doctor` says which emails a shop's templates switch to the plain design."""

import pytest

from orderwright.application.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.alerts.scanner import select_alerts


@pytest.fixture
def findings(tmp_path):
    def examine(*files, **changes):
        for name in ("templates/.keep", "catalogs/de.po", *files):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text("" if name.endswith(".po") else "Subject: Hello\n\nHello")
        values = {"mail_service": "smtp://127.0.0.1:9", "mail_from": "orders@shop.example"}
        values |= {"mail_templates": str(tmp_path / "templates"), "customer_translations": str(tmp_path / "catalogs")}
        with Runtime(load(values | changes, environment={})[0]) as runtime:
            return [each for each in health_checks(runtime).customer_messages() if each.check == "email design"]

    return examine


def test_one_template_causes_a_warning_without_an_alert(findings):
    [finding] = findings("templates/en/refunded.txt")
    assert finding.state == "warn"
    assert "no logo" in finding.why
    assert ": en/refunded;" in finding.why
    assert "add fr.po" in finding.fix
    assert select_alerts([finding]) == {}


@pytest.mark.parametrize("name", ["fr.po", "fr_FR.po"])
def test_an_empty_catalog_ends_the_advice_about_its_language(findings, name):
    [finding] = findings("templates/en/refunded.txt", f"catalogs/{name}")
    assert finding.why.endswith(": en/refunded")
    assert "fr.po" not in finding.fix


def test_a_shared_file_switches_many_emails(findings):
    [finding] = findings("templates/_layout.html")
    assert " more" in finding.why


def test_a_branded_template_causes_no_warning(findings):
    assert findings("templates/branded/email.txt") == []


@pytest.mark.parametrize("changes", [{"mail_service": "none"}, {"mail_language": "it"}])
def test_unused_templates_and_a_language_without_texts_are_left_to_the_other_checks(findings, changes):
    assert findings("templates/en/refunded.txt", **changes) == []
