"""A worker process against an SMTP server that is slow, over quota, or does not confirm emails."""

from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from tests.kit.program import Program, order_line
from tests.kit.servers.scripted_server import Peer, scripted_server
from tests.kit.servers.smtp import DROP, SHIP_FROM, smtp_server
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process


@contextmanager
def sending_confirmations(directory, database, mail, orders=1, rate=None):
    """Submit orders and run a worker. The other services are down, so each order sends only its confirmation."""
    with scripted_server(Peer.reset) as gateway:
        settings = {
            "DATABASE_URL": database,
            "GATEWAY_URL": gateway.url,
            "MAIL_SERVICE": f"smtp://127.0.0.1:{mail.port}",
            "MAIL_FROM": "orders@shop.example",
            "SHIP_FROM": SHIP_FROM,
            "OPTIONAL_EMAILS": "placed",
            "RETRIES": "mail:attempts=3,backoff_s=0.01",
            "SWEEP_S": "0.1",
            "CALL_DEADLINE_S": "0.1",
        }
        program = Program(directory, {f"ORDERWRIGHT_{name}": value for name, value in settings.items()})
        (directory / "o.jsonl").write_bytes(b"\n".join(order_line(n, email="ada@example.com") for n in range(orders)))
        submitted = program.call("submit", "o.jsonl")
        assert submitted.code == 0, submitted
        if rate:
            assert program.call("settings", "set", f"rates.mail={rate}", "--reason", "provider limit").code == 0
        with program.running("worker"):
            yield program


@pytest.mark.parametrize(
    ("reply", "attempts", "shown"),
    [
        ("550 5.4.5 Daily sending limit exceeded", 3, "Daily sending limit"),
        (DROP, 2, "may have been accepted"),
        ("550 5.1.1 No such user", 1, "email not sent (smtp_550)"),
    ],
)
def test_failed_email_is_shown_in_the_timeline(reply, attempts, shown, tmp_path, database):
    with smtp_server({"DATA": reply}) as mail, sending_confirmations(tmp_path, database, mail) as program:
        await_that(lambda: len(mail.ehlo_hostnames) >= attempts)
        await_that(lambda: attempts == 1 or "notify" in program.call("dlq", "list", "--json").out)
        await_that(lambda: shown in program.call("orders", "show", "A-0", "--all").out)
        assert len(mail.ehlo_hostnames) == attempts


def test_wrong_domains_are_recorded_and_not_retried(tmp_path, database):
    replies = {"ada@example.com": "550 Unrouteable address"}
    with smtp_server(replies) as mail, sending_confirmations(tmp_path, database, mail, orders=2) as program:
        for order_id in ("A-0", "A-1"):
            show = partial(program.call, "orders", "show", order_id, "--all")
            await_that(lambda show=show: "email not sent (smtp_550)" in show().out)
        assert (len(mail.ehlo_hostnames), mail.messages) == (2, [])


def test_slow_server_gets_one_copy_of_each_email_over_two_connections(tmp_path, database):
    with smtp_server() as mail:
        mail.delay_s = 0.3
        with sending_confirmations(tmp_path, database, mail, orders=6):
            await_that(lambda: len({message["Message-ID"] for message in mail.messages}) == 6)
        assert len(mail.messages) == 6
        assert mail.peak_connections <= 2


def test_a_worker_sends_a_backlog_at_a_rate_over_one_connection(tmp_path, database):
    with smtp_server() as mail, sending_confirmations(tmp_path, database, mail, orders=4, rate=0.8):
        await_that(lambda: len(mail.messages) == 4, within_s=30)
        assert len(mail.ehlo_hostnames) <= 2  # a busy machine can delay one email
        await_that(lambda: mail.open_connections == 0)


@pytest.mark.night
@pytest.mark.parametrize(("rate", "count"), [(0.5, 12), (2, 40)])
def test_eight_workers_with_a_rate_share_a_server_that_allows_three_connections(rate, count, tmp_path, database):
    with smtp_server() as mail, sending_confirmations(tmp_path, database, mail) as program, ExitStack() as stack:
        await_that(lambda: mail.messages)
        assert program.call("settings", "set", f"rates.mail={rate}", "--reason", "provider limit").code == 0
        workers = [stack.enter_context(program.running("worker", ORDERWRIGHT_MAIL_CONNECTIONS="1")) for _ in range(7)]
        for worker in workers:
            worker.await_output("registered")
        orders = [order_line(number, email="ada@example.com") for number in range(1, count + 1)]
        (tmp_path / "o.jsonl").write_bytes(b"\n".join(orders))
        assert program.call("submit", "o.jsonl").code == 0
        await_that(lambda: len(mail.messages) == count + 1, within_s=90)
        assert mail.peak_connections <= 3
