"""Test that an email's subject line reaches the customer unchanged."""

from email import message_from_bytes, policy
from types import SimpleNamespace

import pytest

from orderwright.application.support.email_addresses import Mailbox
from orderwright.infrastructure.gateways.mail.message import Sender, compose


@pytest.mark.parametrize("recipient", ["ada", "zoë"])
@pytest.mark.parametrize("subject", ["Order =?utf-8?q?A7?=", "Größe =?utf-8?q?a=0Ab?= " * 6 + "end"])
def test_text_that_resembles_an_encoded_word_stays_literal(subject, recipient):
    email = SimpleNamespace(subject=subject, language="en", text="Hello", html=None, logo=None)
    sender = Sender(name="Shop", mailbox=Mailbox(local_part="shop", domain="example.com"))
    message = compose(email, key="k", sender=sender, to=Mailbox(local_part=recipient, domain="example.com"))
    assert message_from_bytes(message.data, policy=policy.default)["Subject"] == subject
