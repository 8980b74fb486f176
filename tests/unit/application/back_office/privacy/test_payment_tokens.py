"""Payment tokens are encrypted so that equal tokens stay equal, and are decrypted only for the gateway."""

from unittest.mock import Mock

import pytest

from orderwright.domain.errors import Poison
from orderwright.domain.outside import AuthorizePayment
from orderwright.domain.personal import CustomerIdentity
from orderwright.domain.values import Money
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.memory.customer_keys import MemoryPersonKeys

TOKEN = "cus_A1/pm_B2"


@pytest.fixture
def key_store():
    return EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))


def keys(key_store):
    return key_store.get_or_create_keys([CustomerIdentity(customer_id=name) for name in ("ada", "bob")])


def sent_token(key_store, stored):
    service = Mock()
    request = AuthorizePayment(key="k", order_id="o1", amount=Money(amount=1, currency="EUR"), token=stored)
    DecryptingGateway(service, key_store).call(request, inquire_first=False, before_acting=lambda: None)
    return service.call.call_args.args[0].token


def test_only_the_same_token_of_the_same_customer_is_stored_the_same(key_store):
    ada, bob = keys(key_store)
    stored = [ada.encrypt_token(TOKEN), ada.encrypt_token("cus_A1/pm_B3"), bob.encrypt_token(TOKEN)]
    assert ada.encrypt_token(TOKEN) == stored[0]
    assert len({text.rpartition(":")[2][:16] for text in stored}) == 3  # the nonces


def test_the_gateway_gets_new_and_old_tokens_as_they_were_given(key_store):
    ada, _ = keys(key_store)
    assert [sent_token(key_store, stored) for stored in (ada.encrypt_token(TOKEN), TOKEN)] == [TOKEN, TOKEN]


def test_a_token_without_its_key_is_never_sent(key_store):
    ada, _ = keys(key_store)
    with pytest.raises(Poison, match="erased"):
        sent_token(EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([])), ada.encrypt_token(TOKEN))
