"""Custom email templates that were written for 0.3.0 give the same emails, byte for byte."""

import json
import subprocess
import sys
from pathlib import Path

from orderwright.infrastructure.gateways.mail.template_context import EMAIL_SAMPLES
from tests.kit.program import SOURCE
from tests.system.upgrade.releases import RELEASE_0_3_0, checkout_release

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
OWN_TEXT = """Subject: {{ order }} for {{ name }}

{% include "en/_lines.txt" %}{% include "en/_reason.html" %}{{ lines[0] }} {{ more }}
{% include "en/_link.txt" %}{{ shop }}"""
OWN_HTML = """{% extends "_layout.html" %}{% block letter %}{% include "en/_lines.html" %}{% endblock %}"""
EXTENDED = """{%% extends "de/%s.html" %%}{%% block letter %%}{{ super() }}<p>Merci</p>{%% endblock %%}"""
ALL = list(EMAIL_SAMPLES)
CASES = {
    "own files": ("en", ["lines_cancelled"], {"en/lines_cancelled.txt": OWN_TEXT, "en/lines_cancelled.html": OWN_HTML}),
    "only text": ("en", ["lines_cancelled"], {"en/lines_cancelled.txt": OWN_TEXT}),
    "only html": ("en", ["order_placed"], {"en/order_placed.html": OWN_HTML}),
    "layout": ("en", ALL, {"_layout.html": "<h1>{{ shop }}</h1>{% block letter %}{% endblock %}"}),
    "partial": ("de", ["order_edited"], {"de/_lines.txt": "{{ lines | join(' / ') }}"}),
    "link": ("de", ["refunded"], {"de/_link.html": "<a href='{{ status_url }}'>Status</a>"}),
    "extended": (
        "fr",
        ALL,
        {f"fr/{name}.txt": f'{{% include "de/{name}.txt" %}}\nMerci' for name in ALL}
        | {f"fr/{name}.html": EXTENDED % name for name in ALL},
    ),
}


def test_custom_templates_keep_their_output(tmp_path: Path) -> None:
    release = checkout_release(RELEASE_0_3_0, tmp_path / "release", {})
    requests = []
    for case, (language, names, files) in CASES.items():
        for name, text in files.items():
            (tmp_path / case / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / case / name).write_text(text, encoding="utf-8")
        requests.append((str(tmp_path / case), language, names))

    def render(source: str) -> dict[str, list[str]]:
        environment = {**release.environment, "PYTHONPATH": source}
        command = [sys.executable, "-c", RENDER]
        output = subprocess.check_output(command, input=json.dumps(requests), text=True, env=environment, cwd=tmp_path)
        return json.loads(output)

    before = render(release.environment["PYTHONPATH"])
    assert len(before) > 100
    after = render(SOURCE)  # it has more samples, and their new variables must not appear either
    assert {key: after[key] for key in before} == before
