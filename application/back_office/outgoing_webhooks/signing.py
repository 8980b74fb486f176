"""Create signing secrets and sign outgoing webhooks according to the Standard Webhooks specification."""

import hmac
import time
from base64 import b64encode
from collections.abc import Sequence
from secrets import token_bytes

from orderwright.application.pipeline.ports.encryption import Decryptor, KeyStore
from orderwright.application.pipeline.ports.outgoing_webhooks import Endpoint, Message, Response, WebhookClient
from orderwright.domain.errors import Misconfigured
from orderwright.domain.personal import CustomerIdentity, Sealed

# The data key is an ordinary row of the key store, so a rotation of the master key includes it.
_KEY_OWNER = CustomerIdentity(message="outgoing webhook secrets")


def create_secret(keys: KeyStore) -> tuple[str, Sealed]:
    """Return a new secret in the form that receivers use, and encrypted for storage."""
    secret = token_bytes(32)
    [key] = keys.get_or_create_keys([_KEY_OWNER])
    return f"whsec_{b64encode(secret).decode()}", key.encrypt(secret)


def decrypt_secrets(endpoint: Endpoint, keys: Decryptor) -> list[bytes]:
    """Return the endpoint's signing secrets. Raises `Misconfigured` if their encryption key is missing."""
    secrets = [secret for encrypted in endpoint.secrets if (secret := keys.decrypt(encrypted))]
    if not secrets:
        raise Misconfigured(
            "cannot decrypt the signing secret of this webhook endpoint; run `orderwright webhooks "
            f"rotate-secret {endpoint.id}`"
        )
    return secrets


def send_signed(client: WebhookClient, message: Message, secrets: Sequence[bytes]) -> Response:
    """Send a message with the current time and one signature for each secret."""
    timestamp, body = str(int(time.time())), message.body.encode()
    signed = f"{message.webhook_id}.{timestamp}.".encode() + body
    signatures = " ".join(f"v1,{b64encode(hmac.digest(secret, signed, 'sha256')).decode()}" for secret in secrets)
    headers = {"webhook-id": message.webhook_id, "webhook-timestamp": timestamp, "webhook-signature": signatures}
    return client.post(body, headers)
