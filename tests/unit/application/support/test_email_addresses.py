"""The parser of email addresses."""

import pytest

from orderwright.application.support.email_addresses import mailbox


def test_a_domain_is_encoded_with_idna_2008():
    assert str(mailbox(" jörg@straße.example ")) == "jörg@xn--strae-oqa.example"


@pytest.mark.parametrize(
    "text", ["", "ada", "ada@", "ada@example,com", "ada@a.example, bo@b.example", "ada@-ü.example"]
)
def test_anything_but_one_bare_address_is_invalid(text):
    assert mailbox(text) is None
