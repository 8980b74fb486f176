"""Letters on their way to a real mail server, which takes them, refuses them, or goes away in the midst of it.

The question behind each failure: may the customer have got the letter?
"""

import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from email.message import EmailMessage
from urllib.parse import quote

import pytest
from msgspec import structs

from orderwright.application.support.deadline import watchdog
from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient, Unavailable
from orderwright.domain.outside import CustomerNotified, NotifyCustomer, Refused
from orderwright.domain.personal import Person, opened
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways.mail.addresses import Mailbox
from orderwright.infrastructure.gateways.mail.addresses import sender as read_sender
from orderwright.infrastructure.gateways.mail.message import compose
from orderwright.infrastructure.gateways.mail.notifier import SmtpNotifier, smtp_notifier
from orderwright.infrastructure.gateways.mail.rendering import RenderedEmail
from orderwright.infrastructure.gateways.mail.smtp_config import MailServer, mail_server
from orderwright.infrastructure.gateways.mail.smtp_pool import Sessions
from orderwright.infrastructure.gateways.mail.smtp_session import open_session
from tests.servers.certificates import Certificates
from tests.servers.parrot import parrots
from tests.servers.postbox import DROP, PASSWORD, SILENCE, USER, Postbox, postbox

SENDER = "Tea & Söhne <orders@shop.example>"


def letter(
    email: str = "ada@example.com", *, key: str = "o-1:notify:0:1", name: str = "Ada Lovelace"
) -> NotifyCustomer:
    person = Person(ship_to=Address(name=name, street="1 Way", city="Bath", country="GB"), email=email)
    facts = (("amount", "1990"), ("currency", "EUR"))
    return NotifyCustomer(key=key, order_id="o-1", person=person, template="refunded", facts=facts)


def notifier(box: Postbox, *, deadline_s: float = 30, threads: int = 2) -> SmtpNotifier:
    return smtp_notifier(f"smtp://127.0.0.1:{box.port}", sender=SENDER, threads=threads, deadline_s=deadline_s)


def sent(request: NotifyCustomer, **replies: str) -> CustomerNotified | Refused:
    with postbox(replies) as box, closing(notifier(box)) as mail:
        return mail.notify(request)


@pytest.fixture(scope="module")
def box() -> Iterator[Postbox]:
    with postbox() as box:
        yield box


@pytest.fixture
def mail(box: Postbox) -> Iterator[SmtpNotifier]:
    box.taken.clear()
    box.recipients.clear()
    box.greeted.clear()
    with closing(notifier(box)) as mail:
        yield mail


def body(message: EmailMessage, kind: str) -> str:
    part = message.get_body((kind,))
    assert part is not None
    return str(part.get_content())


def test_a_letter_arrives_as_text_and_html(box: Postbox, mail: SmtpNotifier) -> None:
    answer = mail.notify(letter())
    (message,) = box.taken
    assert answer == CustomerNotified(message_id=message["Message-ID"])
    assert (message["From"], message["To"]) == ("Tea & Söhne <orders@shop.example>", "ada@example.com")
    assert message["Subject"] == "Your refund: order o-1"
    assert message["Auto-Submitted"] == "auto-generated"
    assert "€19.90" in body(message, "plain")
    assert "Tea &amp; Söhne" in body(message, "html")


def test_the_letter_about_a_present_greets_who_pays(box: Postbox, mail: SmtpNotifier) -> None:
    request = letter(name="Grandmother")
    payer = Address(name="Ada", street="1 Way", city="Bath", country="GB")
    mail.notify(structs.replace(request, person=structs.replace(opened(request.person), bill_to=payer)))
    assert "Hello Ada," in body(box.taken[0], "plain")


def test_a_repeat_has_the_same_id_and_another_letter_another_one(box: Postbox, mail: SmtpNotifier) -> None:
    for key in ("o-1:notify:0:1", "o-1:notify:0:1", "o-1:notify:0:2"):
        mail.notify(letter(key=key))
    first, again, other = (message["Message-ID"] for message in box.taken)
    assert first == again != other


def test_a_connection_is_kept_while_it_works(box: Postbox, mail: SmtpNotifier) -> None:
    for _ in range(3):
        mail.notify(letter())
    assert box.greeted == ["shop.example"]


def test_connections_are_bounded(box: Postbox, mail: SmtpNotifier) -> None:
    with ThreadPoolExecutor(8) as callers:
        answers = list(callers.map(mail.notify, [letter(key=f"o-{number}") for number in range(24)]))
    assert len({answer.message_id for answer in answers if isinstance(answer, CustomerNotified)}) == 24
    assert len(box.greeted) <= 2


def test_a_line_of_a_single_dot_does_not_end_the_letter(box: Postbox) -> None:
    text = "before\n.\n..x\nafter\n"
    message = compose(
        RenderedEmail(subject="x", text=text, html=None, language="en"),
        key="k",
        sender=read_sender(SENDER),
        to=Mailbox(local_part="ada", domain="example.com"),
    )
    server = mail_server(f"smtp://127.0.0.1:{box.port}", password="", client="shop.example")
    with closing(Sessions(server, threads=1, deadline_s=30)) as sessions:
        assert sessions.hand_over(message) is None
    assert body(box.taken[-1], "plain").splitlines() == text.splitlines()


def test_a_customer_without_an_address_gets_no_letter(mail: SmtpNotifier) -> None:
    assert mail.notify(letter("")) == Refused(code="no_address")


@pytest.mark.parametrize(
    "wrong", ["ada", "a@b@c.example", "a,b@c.example", "ada@c.example>", "ada@", "a@b\r\nRCPT TO:<x@y>"]
)
def test_what_is_no_address_reaches_nobody(wrong: str, box: Postbox, mail: SmtpNotifier) -> None:
    assert mail.notify(letter(wrong)) == Refused(code="bad_address")
    assert not box.taken


def test_a_domain_that_is_not_ascii_goes_by_its_name_in_the_dns(box: Postbox, mail: SmtpNotifier) -> None:
    mail.notify(letter("ada@straße.example"))
    assert box.recipients == ["ada@xn--strae-oqa.example"]


def test_a_name_that_is_not_ascii_needs_a_server_that_takes_it(box: Postbox, mail: SmtpNotifier) -> None:
    assert isinstance(mail.notify(letter("jürgen@müller.example")), CustomerNotified)
    assert box.recipients == ["jürgen@xn--mller-kva.example"]
    with postbox(utf8=False) as old, closing(notifier(old)) as mail_of_old:
        assert mail_of_old.notify(letter("jürgen@müller.example")) == Refused(code="address_not_supported")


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
def test_names_stay_text(name: str, box: Postbox, mail: SmtpNotifier) -> None:
    mail.notify(letter(name=name))
    (message,) = box.taken
    shown = " ".join(name.split())
    assert f"Hello {shown}," in body(message, "plain")
    assert message["Bcc"] is None
    assert box.recipients == ["ada@example.com"]
    assert "<script" not in body(message, "html")


@pytest.mark.parametrize("command", ["RCPT", "DATA"])
def test_what_is_refused_for_good_is_an_answer(command: str) -> None:
    reply = "550 5.1.1 <ada@relay.example>: no such mailbox at mx-relay.example"
    assert sent(letter(), **{command: reply}) == Refused(code="smtp_550")


@pytest.mark.parametrize(
    ("command", "reply", "error"),
    [
        ("RCPT", "450 4.2.0 greylisted", Transient),
        ("DATA", "452 4.3.1 no space", Transient),
        ("RCPT", "421 closing", RateLimited),
        ("MAIL", "553 5.7.1 not your address", Transient),
        ("RCPT", "554 5.7.1 <ada@example.com>: Relay access denied", Transient),
        ("MAIL", DROP, Unavailable),
        ("RCPT", DROP, Unavailable),
        ("DATA", DROP, OutcomeUnknown),
    ],
)
def test_what_may_pass_is_an_error_that_says_whether_the_letter_may_be_there(
    command: str, reply: str, error: type[Exception]
) -> None:
    with pytest.raises(Transient) as raised:
        sent(letter(), **{command: reply})
    assert type(raised.value) is error


@pytest.mark.parametrize(("command", "error"), [("RCPT", Unavailable), ("DATA", OutcomeUnknown)])
def test_a_silent_server_is_left_at_the_deadline(command: str, error: type[Exception]) -> None:
    with postbox({command: SILENCE}) as box, closing(notifier(box, deadline_s=0.5)) as mail:
        with pytest.raises(Transient, match="no reply in time") as raised:
            mail.notify(letter())
        assert type(raised.value) is error


def test_a_letter_counts_although_the_server_is_gone_before_the_goodbye() -> None:
    with postbox() as box:
        mail = notifier(box)
        assert isinstance(mail.notify(letter()), CustomerNotified)
    mail.close()


def test_after_a_failure_the_next_letter_gets_a_new_connection() -> None:
    with postbox({"RCPT": "450 later"}) as box, closing(notifier(box, threads=1)) as mail:
        with pytest.raises(Transient):
            mail.notify(letter())
        box.replies.clear()
        assert isinstance(mail.notify(letter()), CustomerNotified)
        assert len(box.greeted) == 2


def test_nobody_listening_is_said_before_the_first_letter() -> None:
    with postbox() as box:
        mail = notifier(box)
        assert mail.check() is None
        assert not box.taken
    assert "was not reached" in (mail.check() or "")
    with pytest.raises(Unavailable):
        mail.notify(letter())


@pytest.fixture(scope="module")
def theirs(certificates: Certificates) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificates.server())
    return context


@pytest.fixture(scope="module")
def ours(certificates: Certificates) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=str(certificates.ca))


def test_a_letter_goes_over_tls(theirs: ssl.SSLContext, ours: ssl.SSLContext) -> None:
    with postbox(tls=theirs) as box:
        url = f"smtps://127.0.0.1:{box.port}"
        with closing(smtp_notifier(url, sender=SENDER, threads=1, deadline_s=30, tls=ours)) as mail:
            assert isinstance(mail.notify(letter()), CustomerNotified)
            assert isinstance(mail.notify(letter()), CustomerNotified)


def test_a_certificate_that_nobody_vouches_for_gets_no_letter(theirs: ssl.SSLContext) -> None:
    with postbox(tls=theirs) as box:
        mail = smtp_notifier(f"smtps://127.0.0.1:{box.port}", sender=SENDER, threads=1, deadline_s=30)
        with pytest.raises(Unavailable, match="certificate verify failed"):
            mail.notify(letter())


@pytest.mark.parametrize("left_out", ["PLAIN", "LOGIN"])
def test_the_login_goes_over_starttls(left_out: str, theirs: ssl.SSLContext, ours: ssl.SSLContext) -> None:
    with postbox(starttls=theirs, login=True, auth_exclude_mechanism=[left_out]) as box:
        assert said_by(elsewhere(box, ours, PASSWORD)) is None
        assert "535" in (said_by(elsewhere(box, ours, "wrong")) or "")


def test_a_server_that_repeats_the_login_does_not_bring_it_into_our_words() -> None:
    with parrots() as (_, port):
        url = f"smtp://{quote(USER)}@127.0.0.1:{port}"
        with closing(smtp_notifier(url, password=PASSWORD, sender=SENDER, threads=1, deadline_s=30)) as mail:
            assert (mail.check() or "").endswith("535 what is AUTH PLAIN (the password)")


def test_without_starttls_another_machine_gets_nothing(ours: ssl.SSLContext) -> None:
    with postbox() as box:
        assert "offers no TLS" in (said_by(elsewhere(box, ours, PASSWORD)) or "")


def elsewhere(box: Postbox, tls: ssl.SSLContext, password: str) -> MailServer:
    """This server, treated as one on another machine."""
    server = mail_server(f"smtp://{USER}@127.0.0.1:{box.port}", password=password, client="shop.example", tls=tls)
    return replace(server, security="starttls")


def said_by(server: MailServer) -> str | None:
    with watchdog.limit(None, 30) as limit:
        try:
            open_session(server, limit).close()
        except Transient as error:
            return str(error)
    return None
