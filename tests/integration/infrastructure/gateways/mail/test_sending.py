"""Email delivery to a real SMTP server that accepts, rejects or disconnects.

Each error must show whether the email may have been accepted.
"""

import ssl
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from email.message import EmailMessage
from typing import Any
from urllib.parse import quote

import pytest
from msgspec import structs
from pydantic import SecretStr

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.email_addresses import Mailbox
from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient, Unavailable
from orderwright.domain.outside import CustomerNotified, NotifyCustomer, Refused
from orderwright.domain.personal import Person, require_decrypted
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways.mail import smtp_client
from orderwright.infrastructure.gateways.mail.message import compose, parse_sender
from orderwright.infrastructure.gateways.mail.notifier import SmtpNotifier, smtp_notifier
from orderwright.infrastructure.gateways.mail.rendering import RenderedEmail
from orderwright.infrastructure.gateways.mail.smtp_client import MailServer, SmtpPool, mail_server, open_session
from orderwright.infrastructure.sockets.socket_deadline import watchdog
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.echo import echo_servers
from tests.kit.servers.smtp import DROP, PASSWORD, SILENCE, USER, SmtpServer, smtp_server
from tests.kit.waiting import await_that

SENDER = "Tea & Söhne <orders@shop.example>"


def email_request(
    email: str = "ada@example.com", *, key: str = "o-1:notify:0:1", name: str = "Ada Lovelace"
) -> NotifyCustomer:
    person = Person(ship_to=Address(name=name, street="1 Way", city="Bath", country="GB"), email=email)
    facts = (("amount", "1990"), ("currency", "EUR"))
    return NotifyCustomer(key=key, order_id="o-1", person=person, template="refunded", facts=facts)


def mail_settings(url: str, **values: Any) -> Settings:
    return Settings.model_construct(mail_service=url, mail_from=SENDER, **values)


def notifier(smtp: SmtpServer, *, deadline_s: float = 30, threads: int = 2) -> SmtpNotifier:
    url = f"smtp://127.0.0.1:{smtp.port}"
    return smtp_notifier(mail_settings(url, mail_connections=threads, mail_timeout_s=deadline_s))


def send_with_replies(request: NotifyCustomer, **replies: str) -> CustomerNotified | Refused:
    with smtp_server(replies) as smtp, closing(notifier(smtp)) as mail:
        return mail.notify(request)


@pytest.fixture(scope="module")
def smtp() -> Iterator[SmtpServer]:
    with smtp_server() as smtp:
        yield smtp


@pytest.fixture
def mail(smtp: SmtpServer, monkeypatch: pytest.MonkeyPatch) -> Iterator[SmtpNotifier]:
    monkeypatch.setattr(smtp_client, "KEEP_IDLE_S", 3600.0)  # a slow machine must not cause more connections
    smtp.messages.clear()
    smtp.recipients.clear()
    smtp.ehlo_hostnames.clear()
    with closing(notifier(smtp)) as mail:
        yield mail


def body(message: EmailMessage, kind: str) -> str:
    part = message.get_body((kind,))
    assert part is not None
    return str(part.get_content())


def test_email_has_text_and_html_parts(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    response = mail.notify(email_request())
    (message,) = smtp.messages
    assert response == CustomerNotified(message_id=message["Message-ID"])
    assert (message["From"], message["To"]) == ("Tea & Söhne <orders@shop.example>", "ada@example.com")
    assert message["Subject"] == "Your refund: order o-1"
    assert message["Auto-Submitted"] == "auto-generated"
    assert "€19.90" in body(message, "plain")
    assert "Tea &amp; Söhne" in body(message, "html")


def test_email_names_the_order_by_its_number_in_the_shop(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    request = email_request()
    mail.notify(structs.replace(request, facts=(*request.facts, ("order_number", "LG-2432"))))
    assert smtp.messages[0]["Subject"] == "Your refund: order LG-2432"


def test_email_for_a_gift_order_greets_the_buyer(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    request = email_request(name="Grandmother")
    payer = Address(name="Ada", street="1 Way", city="Bath", country="GB")
    mail.notify(structs.replace(request, person=structs.replace(require_decrypted(request.person), bill_to=payer)))
    assert "Hello Ada," in body(smtp.messages[0], "plain")


def test_message_id_is_derived_from_the_idempotency_key(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    for key in ("o-1:notify:0:1", "o-1:notify:0:1", "o-1:notify:0:2"):
        mail.notify(email_request(key=key))
    first, again, other = (message["Message-ID"] for message in smtp.messages)
    assert first == again != other


def test_connection_is_reused(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    for _ in range(3):
        mail.notify(email_request())
    assert smtp.ehlo_hostnames == ["shop.example"]


def test_connections_are_bounded(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    with ThreadPoolExecutor(8) as callers:
        responses = list(callers.map(mail.notify, [email_request(key=f"o-{number}") for number in range(24)]))
    assert len({response.message_id for response in responses if isinstance(response, CustomerNotified)}) == 24
    assert len(smtp.ehlo_hostnames) <= 2


def test_one_thread_closes_idle_connections_and_ends_with_the_pool() -> None:
    earlier = set(threading.enumerate())
    with smtp_server() as smtp, closing(notifier(smtp)) as mail, ThreadPoolExecutor(2) as callers:
        for _ in range(2):
            list(callers.map(mail.notify, [email_request()] * 4))
            await_that(lambda: smtp.open_connections == 0)
        assert len(smtp.messages) == 8
        [cleanup] = [thread for thread in set(threading.enumerate()) - earlier if thread.name == "smtp-cleanup"]
    await_that(lambda: not cleanup.is_alive())


def test_line_with_a_single_dot_is_escaped(smtp: SmtpServer) -> None:
    text = "before\n.\n..x\nafter\n"
    message = compose(
        RenderedEmail(subject="x", text=text, html=None, language="en"),
        key="k",
        sender=parse_sender(SENDER),
        to=Mailbox(local_part="ada", domain="example.com"),
    )
    server = mail_server(f"smtp://127.0.0.1:{smtp.port}", password="", client="shop.example")
    with closing(SmtpPool(server, threads=1, deadline_s=30)) as pool:
        assert pool.send(message) is None
    assert body(smtp.messages[-1], "plain").splitlines() == text.splitlines()


def test_missing_address_is_rejected(mail: SmtpNotifier) -> None:
    assert mail.notify(email_request("")) == Refused(code="no_address")


@pytest.mark.parametrize(
    "wrong", ["ada", "a@b@c.example", "a,b@c.example", "ada@c.example>", "ada@", "a@b\r\nRCPT TO:<x@y>"]
)
def test_invalid_address_is_rejected_without_sending(wrong: str, smtp: SmtpServer, mail: SmtpNotifier) -> None:
    assert mail.notify(email_request(wrong)) == Refused(code="bad_address")
    assert not smtp.messages


def test_non_ascii_domain_is_idna_encoded(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    mail.notify(email_request("ada@straße.example"))
    assert smtp.recipients == ["ada@xn--strae-oqa.example"]


def test_non_ascii_local_part_requires_smtputf8(smtp: SmtpServer, mail: SmtpNotifier) -> None:
    assert isinstance(mail.notify(email_request("jürgen@müller.example")), CustomerNotified)
    assert smtp.recipients == ["jürgen@xn--mller-kva.example"]
    with smtp_server(utf8=False) as ascii_server, closing(notifier(ascii_server)) as ascii_mail:
        assert ascii_mail.notify(email_request("jürgen@müller.example")) == Refused(code="address_not_supported")


@pytest.mark.parametrize(
    "name",
    [
        "Ada\r\nBcc: eve@example.com\r\n\r\nHello",
        'Ada "the Countess" O\'Lovelace; <script>alert(1)</script>',
        "Ada 👩🏽‍💻 {{ shop }} {% raw %}",
        "عدا لوفلايس",
        ".\r\n.\r\nQUIT",
        "Ada " * 500,
    ],
)
def test_customer_name_cannot_inject_headers_or_markup(name: str, smtp: SmtpServer, mail: SmtpNotifier) -> None:
    mail.notify(email_request(name=name))
    (message,) = smtp.messages
    shown = " ".join(name.split())
    assert f"Hello {shown}," in body(message, "plain")
    assert message["Bcc"] is None
    assert smtp.recipients == ["ada@example.com"]
    assert "<script" not in body(message, "html")


@pytest.mark.parametrize("command", ["RCPT", "DATA"])
def test_permanent_rejection_returns_refused(command: str) -> None:
    reply = "550 5.1.1 <ada@relay.example>: no such mailbox at mx-relay.example"
    assert send_with_replies(email_request(), **{command: reply}) == Refused(code="smtp_550")


@pytest.mark.parametrize(
    ("command", "reply", "error"),
    [
        ("RCPT", "450 4.2.0 greylisted", Transient),
        ("DATA", "452 4.3.1 no space", Transient),
        ("RCPT", "421 closing", RateLimited),
        ("MAIL", "553 5.7.1 not your address", Transient),
        ("RCPT", "554 5.7.1 <ada@example.com>: Relay access denied", Transient),
        ("RCPT", "553 5.7.1 Sender address rejected: not owned by user", Transient),
        ("RCPT", "550 5.1.0 Sender address rejected: User unknown", Transient),
        ("DATA", "554 5.2.0 SubmissionQuotaExceededException", Transient),
        ("DATA", "554 5.2.2 mailbox full", Transient),
        ("DATA", "554 Message rejected: Email address is not verified", Transient),
        ("DATA", "550 5.4.5 Daily sending limit exceeded", Transient),
        ("DATA", "432 4.3.2 Concurrent connections limit exceeded", RateLimited),
        ("MAIL", DROP, Unavailable),
        ("RCPT", DROP, Unavailable),
        ("DATA", DROP, OutcomeUnknown),
    ],
)
def test_temporary_failure_shows_whether_the_email_may_have_been_sent(
    command: str, reply: str, error: type[Exception]
) -> None:
    with pytest.raises(Transient) as raised:
        send_with_replies(email_request(), **{command: reply})
    assert type(raised.value) is error


@pytest.mark.parametrize(("command", "error"), [("RCPT", Unavailable), ("DATA", OutcomeUnknown)])
def test_unresponsive_server_times_out(command: str, error: type[Exception]) -> None:
    with smtp_server({command: SILENCE}) as smtp, closing(notifier(smtp, deadline_s=0.5)) as mail:
        with pytest.raises(Transient, match="timed out waiting for a reply") as raised:
            mail.notify(email_request())
        assert type(raised.value) is error


@pytest.mark.parametrize("reply", ["550 No such user here", "550 5.2.1 disabled", "550 5.1.1 <sender@example.com>"])
def test_bad_mailbox_is_not_retried(reply: str) -> None:
    assert send_with_replies(email_request("sender@example.com"), RCPT=reply) == Refused(code="smtp_550")


@pytest.mark.parametrize(
    "reply",
    [
        "550 Unrouteable address",
        "550-Requested action not taken: mailbox unavailable\r\n550 invalid DNS MX or A/AAAA resource record",
        "550 The domain gmial.example has no MX record",
        "550 #5.1.0 Address rejected",
        "550 5.4.4 Unable to route",
        "553 Requested action not taken: mailbox name not allowed",
        "556 Domain does not accept mail",
        "501 <ada@gmial.example>: malformed address",
    ],
)
def test_refusal_of_only_the_customer_address_is_permanent_and_sends_nothing(reply: str) -> None:
    with smtp_server({"ada@gmial.example": reply}) as smtp, closing(notifier(smtp, threads=1)) as mail:
        assert mail.notify(email_request("ada@gmial.example")) == Refused(code=f"smtp_{reply[:3]}")
        assert isinstance(mail.notify(email_request()), CustomerNotified)
        assert smtp.recipients == ["ada@example.com"]


@pytest.mark.parametrize(
    "reply", ["550 Administrative prohibition", "550 Unrouteable address", "550 Absender gesperrt", "553 Blocked IP"]
)
@pytest.mark.parametrize("disconnects", [False, True])
def test_refusal_of_every_address_is_a_failure_of_the_service(reply: str, disconnects: bool) -> None:
    replies = {"RCPT": reply, "orders@shop.example": DROP if disconnects else reply}
    with pytest.raises(Transient) as raised:
        send_with_replies(email_request(), **replies)
    assert type(raised.value) is Transient


@pytest.mark.parametrize(
    "reply",
    [
        "550 relay not permitted",
        "550 5.7.1 Unable to relay",
        "550 Sender verify failed",
        "550 Unauthenticated senders not allowed",
        "550 SMTP AUTH is required for message submission on port 587",
        "550 Mailing to remote domains not supported",
        "550 Delivery is not allowed to this address",
        "550 Domain shop.example has exceeded the max emails per hour",
        "550 not local host example.com, not a gateway",
        "550 Daily sending quota reached",
        "550 Too many messages this hour",
        "553 sorry, that domain isn't in my list of allowed rcpthosts",
        "551 User not local",
        "552 Too many recipients",
        "553 sorry, that domain isn't in my list of allowed rcpthosts (#5.7.1)",
    ],
)
def test_server_that_accepts_only_the_shop_address_is_a_failure_of_the_service(reply: str) -> None:
    with pytest.raises(Transient):
        send_with_replies(email_request(), **{"ada@example.com": reply})


def test_server_that_stops_relaying_in_unknown_words_loses_no_email() -> None:
    with smtp_server() as smtp, closing(notifier(smtp)) as mail:
        mail.notify(email_request())
        smtp.replies |= {"RCPT": "550 Weiterleitung verboten", "orders@shop.example": "250 OK"}
        with pytest.raises(Transient):
            mail.notify(email_request("grace@example.org"))
        assert smtp.recipients == ["ada@example.com"]


def test_the_customer_domain_does_not_look_like_a_refused_login() -> None:
    replies = {"ada@author.example": "550 The domain Author.example has no MX record"}
    assert send_with_replies(email_request("ada@author.example"), **replies) == Refused(code="smtp_550")


@pytest.mark.parametrize("command", ["MAIL", "RCPT"])
@pytest.mark.parametrize("reply", ["421 too many messages", "452 4.5.3 too many messages", "550 no more", DROP])
def test_limit_per_connection_delays_no_email(command: str, reply: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(smtp_client, "KEEP_IDLE_S", 3600.0)
    with smtp_server() as smtp, closing(notifier(smtp)) as mail:
        smtp.emails_per_connection = 5
        smtp.replies_after_limit = {command: reply}
        sent = [mail.notify(email_request(key=f"o-{number}")) for number in range(11)]
        assert sent == [CustomerNotified(message_id=message["Message-ID"]) for message in smtp.messages]
        assert len(smtp.ehlo_hostnames) == 3


@pytest.mark.parametrize(
    ("command", "reply", "error", "connections"),
    [
        ("MAIL", "421 closing", RateLimited, 2),
        ("RCPT", "550 relay not permitted", Transient, 2),
        ("DATA", "452 4.3.1 no space", Transient, 1),
        ("DATA", DROP, OutcomeUnknown, 1),
    ],
)
def test_reused_session_is_replaced_once_and_never_after_the_body(
    command: str, reply: str, error: type[Exception], connections: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(smtp_client, "KEEP_IDLE_S", 3600.0)
    with smtp_server() as smtp, closing(notifier(smtp)) as mail:
        mail.notify(email_request())
        smtp.replies[command] = reply
        with pytest.raises(Transient) as raised:
            mail.notify(email_request())
        assert (type(raised.value), len(smtp.ehlo_hostnames), len(smtp.messages)) == (error, connections, 1)


def test_error_quotes_the_reply_without_the_customer_address() -> None:
    with pytest.raises(Transient, match=r"554 \u2039not verified: \(customer\)\u203a$"):
        send_with_replies(email_request(), DATA="554 not verified: Ada@example.com")


def test_server_without_password_login_suggests_a_relay(server_tls: ssl.SSLContext, client_tls: ssl.SSLContext) -> None:
    with smtp_server(starttls=server_tls, login=True, auth_exclude_mechanism=["PLAIN", "LOGIN"]) as smtp:
        assert "use an SMTP relay" in (connection_error(as_remote(smtp, client_tls, PASSWORD)) or "")


def test_email_succeeds_if_the_server_stops_before_quit() -> None:
    with smtp_server() as smtp:
        mail = notifier(smtp)
        assert isinstance(mail.notify(email_request()), CustomerNotified)
    mail.close()


def test_connection_is_replaced_after_a_failure() -> None:
    with smtp_server({"RCPT": "450 later"}) as smtp, closing(notifier(smtp, threads=1)) as mail:
        with pytest.raises(Transient):
            mail.notify(email_request())
        smtp.replies.clear()
        assert isinstance(mail.notify(email_request()), CustomerNotified)
        assert len(smtp.ehlo_hostnames) == 2


def test_check_reports_an_unreachable_server_without_sending() -> None:
    with smtp_server() as smtp:
        mail = notifier(smtp)
        assert mail.check() is None
        assert not smtp.messages
    assert "cannot connect to" in (mail.check() or "")
    with pytest.raises(Unavailable):
        mail.notify(email_request())


@pytest.fixture(scope="module")
def server_tls(certificates: Certificates) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificates.server())
    return context


@pytest.fixture(scope="module")
def client_tls(certificates: Certificates) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=str(certificates.ca))


def test_email_is_sent_over_tls(server_tls: ssl.SSLContext, client_tls: ssl.SSLContext) -> None:
    with smtp_server(tls=server_tls) as smtp:
        url = f"smtps://127.0.0.1:{smtp.port}"
        with closing(smtp_notifier(mail_settings(url), tls=client_tls)) as mail:
            assert isinstance(mail.notify(email_request()), CustomerNotified)
            assert isinstance(mail.notify(email_request()), CustomerNotified)


def test_untrusted_certificate_is_rejected(server_tls: ssl.SSLContext) -> None:
    with smtp_server(tls=server_tls) as smtp:
        mail = smtp_notifier(mail_settings(f"smtps://127.0.0.1:{smtp.port}"))
        with pytest.raises(Unavailable, match="certificate verify failed"):
            mail.notify(email_request())


@pytest.mark.parametrize("left_out", ["PLAIN", "LOGIN"])
def test_login_works_over_starttls(left_out: str, server_tls: ssl.SSLContext, client_tls: ssl.SSLContext) -> None:
    with smtp_server(starttls=server_tls, login=True, auth_exclude_mechanism=[left_out]) as smtp:
        assert connection_error(as_remote(smtp, client_tls, PASSWORD)) is None
        assert "535" in (connection_error(as_remote(smtp, client_tls, "wrong")) or "")


def test_echoed_password_is_redacted() -> None:
    with echo_servers() as (_, port):
        url = f"smtp://{quote(USER)}@127.0.0.1:{port}"
        with closing(smtp_notifier(mail_settings(url, mail_password=SecretStr(PASSWORD)))) as mail:
            assert (mail.check() or "").endswith("535 \u2039what is AUTH PLAIN (the password)\u203a")


def test_remote_server_without_starttls_is_rejected(client_tls: ssl.SSLContext) -> None:
    with smtp_server() as smtp:
        assert "does not support STARTTLS" in (connection_error(as_remote(smtp, client_tls, PASSWORD)) or "")


def as_remote(smtp: SmtpServer, tls: ssl.SSLContext, password: str) -> MailServer:
    """Return settings that treat the test server as remote, which requires STARTTLS."""
    server = mail_server(f"smtp://{USER}@127.0.0.1:{smtp.port}", password=password, client="shop.example", tls=tls)
    return replace(server, security="starttls")


def connection_error(server: MailServer) -> str | None:
    with watchdog.limit(None, 30) as limit:
        try:
            open_session(server, limit).close()
        except Transient as error:
            return str(error)
    return None
