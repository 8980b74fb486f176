"""Run the Stripe and EasyPost fakes and an SMTP server until killed. The fixed ports need the sandbox's own network.

The argument names a file that receives the shell commands which point Orderwright at the fakes.
"""

import sys
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult

from orderwright.infrastructure.simulator.stripe.server import StripeServer
from tests.kit.servers.easypost import FakeEasyPost

STRIPE_PORT = 12111
SMTP_PORT = 2525
SMTP_USER = "orders@shop.example"
SMTP_PASSWORD = "mail-password"
MAILDIR = "/run/mail"


def authenticate(_server, _session, _envelope, _mechanism, login):
    is_valid = (login.login.decode(), login.password.decode()) == (SMTP_USER, SMTP_PASSWORD)
    return AuthResult(success=is_valid, handled=False)


def main() -> None:
    stripe = StripeServer(port=STRIPE_PORT)
    easypost = FakeEasyPost()
    Controller(Mailbox(MAILDIR), "127.0.0.1", SMTP_PORT, authenticator=authenticate, auth_require_tls=False).start()
    Path(sys.argv[1]).write_text(
        f"export ORDERWRIGHT_STRIPE_URL={stripe.url} ORDERWRIGHT_EASYPOST_URL={easypost.url}\n"
    )
    stripe.serve_forever()


if __name__ == "__main__":
    main()
