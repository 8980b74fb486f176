"""Custom email templates and page texts that were written for 0.3.0 or 0.4.0 give the same output, byte for byte."""

import json
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.program import SOURCE
from tests.system.upgrade.releases import RELEASE_0_3_0, RELEASE_0_4_0, Release, checkout_release

RENDER = """
import json, sys
from pathlib import Path
from orderwright.infrastructure.gateways.mail import rendering, template_context, template_files, template_validation

emails = {}
for directory, language, names in json.load(sys.stdin):
    renderer = rendering.EmailRenderer(template_files.template_files(Path(directory)), shop="Tea & Co.")
    if language == "fr":
        assert not template_validation.find_problems(renderer)
    for name in names:
        for number, sample in enumerate(template_context.EMAIL_SAMPLES[name]):
            for url in ("", "https://orders.shop.example/1"):
                facts = {**sample, "language": language, "status_url": url}
                email = renderer.render(name, facts, order="#1001", to="<Ada>")
                emails[f"{directory} {language} {name} {number} {url}"] = [email.subject, email.text, email.html]
print(json.dumps(emails))
"""
RENDER_PAGES = """
import json, sys
from datetime import UTC, datetime
from orderwright.application.customer_page.content import CustomerReturn, Item, OrderContent, Parcel
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.values import Address, Money
from orderwright.entrypoints.web.customer.rendering import Access, PageRenderer

now, money = datetime(2027, 1, 15, tzinfo=UTC), Money(amount=1990, currency="EUR")
items = [Item(line=1, name="<Cup>", quantity=2, expected_on=now.date())]
order = OrderContent(
    id="1001", ordered_at=now, status="partly_shipped", unshipped=items, not_before=now, backordered=items,
    parcels=[Parcel(status="shipped", items=items, tracking="1Z"), Parcel(status="ready", items=items, store="MAIN")],
    returns=[CustomerReturn(number=1, status="approved", items=items, has_label=True, awaits_label=False)],
    cancelled=items, replacements=["1001-R1"], refunded=money, refund_pending=money,
)
access = Access(
    has_postal_code=True, csrf="0", address=Address(name="Customer", street="1 Test St", city="Bath", country="GB"),
    returnable=items, return_deadline=now, return_form=2, can_cancel=True,
)
pages = {}
for directory in json.load(sys.stdin):
    for shop_language in ("en", "de"):
        renderer = PageRenderer(Settings(customer_templates=directory, mail_language=shop_language))
        pages[f"{directory} {shop_language}"] = renderer.message("not_found")
        for language in ("", "en-GB", "de-AT", "fr", "it", "nl"):
            pages[f"{directory} {shop_language} {language}"] = renderer.order(order, access, language)
print(json.dumps(pages))
"""
OWN_TEXT = """Subject: {{ order }} for {{ name }}

{% include "en/_lines.txt" %}{% include "en/_reason.html" %}{{ lines[0] }} {{ more }}
{% include "en/_link.txt" %}{{ shop }}"""
OWN_HTML = """{% extends "_layout.html" %}{% block letter %}{% include "en/_lines.html" %}{% endblock %}"""
EXTENDED = """{%% extends "de/%s.html" %%}{%% block letter %%}{{ super() }}<p>Merci</p>{%% endblock %%}"""
ALL = [path.stem for path in (ROOT / "infrastructure/gateways/mail/templates/en").glob("[a-z]*.txt")]
CASES = {
    "own files": ("en", ["lines_cancelled"], {"en/lines_cancelled.txt": OWN_TEXT, "en/lines_cancelled.html": OWN_HTML}),
    "only text": ("en", ["lines_cancelled"], {"en/lines_cancelled.txt": OWN_TEXT}),
    "only html": ("en", ["order_placed"], {"en/order_placed.html": OWN_HTML}),
    "layout": ("en", ALL, {"_layout.html": "<h1>{{ shop }}</h1>{% block letter %}{% endblock %}"}),
    "layout in French": ("fr", ALL, {"_layout.html": "<h1>{{ shop }}</h1>{% block letter %}{% endblock %}"}),
    "partial": ("de", ["order_edited"], {"de/_lines.txt": "{{ lines | join(' / ') }}"}),
    "link": ("de", ["refunded"], {"de/_link.html": "<a href='{{ status_url }}'>Status</a>"}),
    "extended": (
        "fr",
        ALL,
        {f"fr/{name}.txt": f'{{% include "de/{name}.txt" %}}\nMerci' for name in ALL}
        | {f"fr/{name}.html": EXTENDED % name for name in ALL},
    ),
}


@pytest.fixture(params=[pytest.param(RELEASE_0_3_0, marks=pytest.mark.night), RELEASE_0_4_0])
def release(request: pytest.FixtureRequest, tmp_path: Path) -> Release:
    return checkout_release(request.param, tmp_path / "release", {})


def write_files(directory: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text, encoding="utf-8")
    return str(directory)


def render_with_both(release: Release, script: str, requests: list, directory: Path) -> list[dict]:
    """Return the script's output with the release, and with the current source."""
    outputs = []
    for source in (release.environment["PYTHONPATH"], SOURCE):
        environment = {**release.environment, "PYTHONPATH": source}
        command = [sys.executable, "-c", script]
        output = subprocess.check_output(command, input=json.dumps(requests), text=True, env=environment, cwd=directory)
        outputs.append(json.loads(output))
    return outputs


def test_custom_templates_keep_their_output(release: Release, tmp_path: Path) -> None:
    requests = [
        (write_files(tmp_path / case, files), language, names) for case, (language, names, files) in CASES.items()
    ]
    before, after = render_with_both(release, RENDER, requests, tmp_path)
    assert len(before) > 100
    assert {key: after[key] for key in before} == before  # `after` has more samples


def test_custom_page_texts_and_templates_keep_their_output(release: Release, tmp_path: Path) -> None:
    templates = release.source / "entrypoints/web/customer/templates"
    english = tomllib.loads((templates / "en.toml").read_text(encoding="utf-8"))
    copied = {"order.html": (templates / "order.html").read_text(encoding="utf-8")}
    for language in ("en", "de", "fr", "it"):
        lines = [f"{key} = {json.dumps(f'<{language}> {text}')}" for key, text in english.items()]
        copied[f"{language}.toml"] = "\n".join(lines)
    short = {
        "order.html": '{% extends "_layout.html" %}{% block content %}{{ t("order", order=order.id) }} '
        '{{ t("order_shipped") }} {{ date(order.ordered_at) }} {{ money(order.refunded) }}{% endblock %}'
    }
    cases = {
        "complete": copied,
        "one German text": short | {"de.toml": 'order = "Auftrag {order}"'},
        "one French text": short | {"fr.toml": 'order = "Achat {order}"', "it.toml": 'order_shipped = ""'},
    }
    requests = [write_files(tmp_path / case, files) for case, files in cases.items()]
    before, after = render_with_both(release, RENDER_PAGES, requests, tmp_path)
    assert "&lt;it&gt; Order 1001" in before[f"{requests[0]} de it"]
    assert after == before
