"""Lists and tables in environment variables."""

import json

import pytest

from orderwright.application.back_office.customer_page.links import CustomerLinks, _token
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.secret_kinds import kind_function
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.gateways.stripe.provider import _webhook_source

OLD, NEW, NEWEST = "o" * 32, "n" * 32, "z" * 32
URL = "https://acme.example/?ids=1,{tracking}"
FORMATS = {
    "spaces": " ".join,
    "commas": ",".join,
    "commas and spaces": ", ".join,
    "JSON": json.dumps,
    "compact JSON": lambda items: json.dumps(items, separators=(",", ":")),
}
in_each_format = pytest.mark.parametrize("write", FORMATS.values(), ids=FORMATS)


def settings(**values):
    return load(environment={f"ORDERWRIGHT_{name.upper()}": text for name, text in values.items()})[0]


def links(keys):
    """Bypass the loader, which refuses some values with which earlier releases signed links."""
    return CustomerLinks.from_settings(Settings(customer_url="https://shop.example", customer_link_keys=keys))


def token(keys):
    return links(keys).url("A-1", "owner").rpartition("/")[2]


def test_a_link_that_0_3_0_sent_is_still_valid():
    sent = "QS0xa343efb0b07b993695f8f7338be3a3841326fbf8"
    assert links(OLD).order_id(sent) == "A-1"
    assert links(OLD).is_for(sent, "A-1", "owner")


@in_each_format
def test_earlier_links_open_after_a_key_is_added(write):
    both = write([NEW, OLD])
    for keys in (both, write([NEWEST, NEW, OLD]), f"{NEWEST} {both}", f"{NEW} {OLD}"):
        for earlier in map(token, (OLD, NEW, write([OLD]), both)):
            assert links(keys).order_id(earlier) == "A-1"
            assert links(keys).is_for(earlier, "A-1", "owner")
    assert links(write([NEWEST, NEW])).order_id(token(OLD)) is None


@pytest.mark.parametrize("write", [json.dumps, ", ".join])
def test_links_open_after_the_old_key_is_removed(write):
    for keys in (write([NEW]), NEW):
        assert links(keys).order_id(token(write([NEW, OLD]))) == "A-1"
        assert links(keys).order_id(token(write([NEW]))) == "A-1"
        assert links(keys).order_id(token(write([OLD]))) is None


@in_each_format
def test_the_first_word_signs_links_as_in_earlier_releases(write):
    keys = write([NEW, OLD])
    assert token(keys) == _token(keys.split()[0], "A-1", "owner")


@pytest.mark.parametrize("write", [",".join, ", ".join, json.dumps])
def test_a_signing_key_with_punctuation_is_refused_and_the_correction_keeps_its_links(write):
    keys = write([NEW, OLD])
    with pytest.raises(Misconfigured, match="customer_link_keys") as refusal:
        settings(customer_link_keys=keys)
    assert NEW not in str(refusal.value)
    corrected = settings(customer_url="https://shop.example", customer_link_keys=f"{NEWEST} {keys}")
    assert CustomerLinks.from_settings(corrected).order_id(token(keys)) == "A-1"


def test_a_part_of_a_key_with_a_comma_is_not_a_key():
    for part in (OLD, "short"):
        assert links(f"{OLD},short").order_id(_token(part, "A-1", "owner")) is None


@in_each_format
def test_stripe_webhook_secrets_are_a_list(write):
    text = write(["whsec_a", "whsec_b"])
    assert _webhook_source(settings(stripe_webhook_secret=text)).secrets() == ["whsec_a", "whsec_b"]
    assert kind_function("stripe_webhook_secret")(text)


@in_each_format
def test_allowed_networks_are_a_list(write):
    with Runtime(settings(webhook_allowed_networks=write(["127.0.0.1", "127.0.1.0/24"]))) as runtime:
        assert runtime.outgoing_webhooks._client_factory()


@pytest.mark.parametrize(
    "text", [f"a={URL} b={URL}", json.dumps([f"a={URL}", f"b={URL}"]), json.dumps({"a": URL, "b": URL})]
)
def test_tracking_urls_are_json_or_separated_by_spaces(text):
    assert settings(tracking_urls=text).tracking_urls == {"a": URL, "b": URL}


def test_retries_can_be_json():
    assert settings(retries='{"mail": {"attempts": 5}}') == settings(retries="mail:attempts=5")
