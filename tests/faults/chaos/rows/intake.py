"""Intake and CLI faults: crashing clients, duplicate submissions, malformed messages and concurrent operators."""

import json
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection, HTTPException
from uuid import uuid4

import psycopg
from psycopg.conninfo import make_conninfo

from orderwright import outbox
from orderwright.application.back_office.doctor.messaging import MAX_OUTBOX_WAIT
from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.deployment.load import Order, Submission
from tests.kit.waiting import await_that

GROUP = "intake"
REPLY_QUEUE = "shop_answers"
OPEN_DEAD_LETTERS = "SELECT id FROM dead_letters WHERE kind = 'run' AND state = 'open'"


@row("F92", "five clients submit the same orders; a sixth reuses their IDs", group=GROUP)
def concurrent_submissions(run: Run) -> None:
    shop, orders = run.shop, run.new_orders(30)
    file = shop.folder / f"{run.row.number}.jsonl"
    file.write_text("".join(json.dumps(order) + "\n" for order in orders), encoding="utf-8")
    running = [shop.command_line.start("submit", str(file), "--batch", "7") for _ in range(5)]
    run.record_fault(5)
    codes = [process.wait(60) for process in running]
    assert codes == [0] * 5, f"exit codes {codes}"
    shop.history.record(orders, "acknowledged")
    conflicting = [{**order, "note": "something else"} for order in orders]
    file.write_text("".join(json.dumps(order) + "\n" for order in conflicting), encoding="utf-8")
    run.record_fault()
    assert run.command("submit", str(file)) == 1, "a different order was accepted under an existing ID"
    run.await_closed(1)


@row("F93", "clients crash before they get a response", group=GROUP)
def clients_die(run: Run) -> None:
    for plan in ("before_accept:kill@2", "after_accept_before_announce:kill@2", "after_store_append:kill@3"):
        orders = run.new_orders(30)
        client = Submission(
            run.shop.command_line, run.shop.history, orders, run.shop.folder, rate=60, **run.fail_points(plan)
        )
        assert client.code() == -9
        run.shop.history.record(orders, "unknown")
        run.submit_orders(orders)
    run.await_closed(1)


@row("F93e", "the API is killed before and after a commit that several requests share", group=GROUP)
def api_dies(run: Run) -> None:
    command_line, port_file = run.shop.command_line, run.shop.folder / "F93e.port"
    token = command_line.call("tokens", "create", f"checkout-{uuid4().hex[:8]}", "--scope", "submit").out.strip()
    for point in ("before_accept", "after_store_append", "after_accept_before_announce"):
        orders, arguments = run.new_orders(40), ("web", "--serve=api", "--port=0", f"--port-file={port_file}")
        port_file.unlink(missing_ok=True)
        api = command_line.start(*arguments, **run.fail_points(f"before_store_append:sleep(0.1),{point}:kill@3"))
        try:
            await_that(port_file.exists, within_s=60)
            with ThreadPoolExecutor(8) as clients:
                statuses = list(clients.map(partial(post_order, int(port_file.read_text()), token), orders))
            assert api.wait(60) == -9
        finally:
            api.kill()
        acknowledged = [order for order, status in zip(orders, statuses, strict=True) if status == 201]
        unknown = [order for order in orders if order not in acknowledged]
        assert set(statuses) == {201, None}, statuses
        run.shop.history.record(acknowledged, "acknowledged")  # never sent again, so the checker finds a lost one
        run.shop.history.record(unknown, "unknown")
        run.submit_orders(unknown)
    run.await_closed(1)


def post_order(port: int, token: str, order: Order) -> int | None:
    """Return the response's status, or None if the connection broke."""
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection, suppress(ConnectionError, HTTPException):
        connection.request("POST", "/api/v1/orders", json.dumps(order), headers)
        return connection.getresponse().status
    return None


def publish(run: Run, orders: Sequence[Order]) -> None:
    """Publish orders with a reply queue, as an external producer would."""
    broker = connect(BrokerSettings(url="pgmq://", dsn=run.shop.dsn, dead_queue="ow_dead"))
    broker.declare([REPLY_QUEUE])
    publisher = broker.publisher()
    run.shop.history.record(orders, "unknown")
    try:
        bodies = [json.dumps(order).encode() for order in orders]
        publisher.publish(
            [
                Outbound(queue="ow_orders", body=body, message_id=order["order_id"], reply_to=REPLY_QUEUE)
                for order, body in zip(orders, bodies, strict=True)
            ]
        )
    finally:
        publisher.close()


@row("F93b", "the intake consumer crashes before and after its commit", group=GROUP)
def intake_dies(run: Run) -> None:
    plan = f"after_accept_before_reply:kill@15%;seed={run.seed},after_reply_before_ack:kill@5%,before_accept:kill@10%"
    run.arm(plan, "intake")
    while run.fired() < 4:
        publish(run, run.new_orders(4))
        await_that(lambda: run.count("OrderPlaced") == len(run.orders), within_s=60)
    run.await_closed(1)


def application_database(run: Run) -> str:
    """Create a separate database with an outbox table and return its DSN."""
    name = f"application_{run.row.number.lower()}"
    with psycopg.connect(run.shop.dsn, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    dsn = make_conninfo(run.shop.dsn, dbname=name)
    with psycopg.connect(dsn) as connection:
        outbox.create_table(connection)
    return dsn


def submit_to_outbox(run: Run, dsn: str, count: int) -> None:
    orders = run.new_orders(count)
    with psycopg.connect(dsn) as connection:
        for order in orders:
            outbox.submit(connection, order)
    run.shop.history.record(orders, "acknowledged")


def await_outbox_accepted(run: Run, dsn: str) -> None:
    accepted = "SELECT count(*) FROM orderwright_outbox WHERE state = 'accepted' AND document IS NULL"
    with psycopg.connect(dsn, autocommit=True) as connection:
        await_that(lambda: connection.execute(accepted).fetchone() == (len(run.orders),), within_s=60)
    assert run.count("OrderPlaced") == len(run.orders)


@row("F93c", "the outbox forwarder is killed at each step", group=GROUP)
def outbox_forwarder_dies(run: Run) -> None:
    dsn = application_database(run)
    for point in ("after_outbox_lock", "before_accept", "after_accept_before_announce", "before_outbox_commit"):
        submit_to_outbox(run, dsn, 3)
        intake = run.shop.command_line.start("intake", ORDERWRIGHT_OUTBOX_URL=dsn, **run.fail_points(f"{point}:kill"))
        assert intake.wait(60) == -9
    run.arm("none", "intake", ORDERWRIGHT_OUTBOX_URL=dsn)
    await_outbox_accepted(run, dsn)
    run.await_closed(1)


@row("F93d", "an outbox forwarder hangs with locked rows, and another takes over", group=GROUP, level="N")
def outbox_forwarder_hangs(run: Run) -> None:
    dsn = application_database(run)
    submit_to_outbox(run, dsn, 10)
    environment = {"ORDERWRIGHT_OUTBOX_URL": dsn, **run.fail_points("before_outbox_commit:hang")}
    hung = run.shop.command_line.start("intake", **environment)
    try:
        run.await_fired(1)
        run.arm("none", "intake", ORDERWRIGHT_OUTBOX_URL=dsn)
        submit_to_outbox(run, dsn, 10)
        await_outbox_accepted(run, dsn)
    finally:
        hung.kill()
    run.await_closed(1)


@row("F252", "no process forwards the outbox", group=GROUP, level="N")
def outbox_not_forwarded(run: Run) -> None:
    dsn = application_database(run)
    submit_to_outbox(run, dsn, 5)
    run.record_fault()
    run.hold(MAX_OUTBOX_WAIT.total_seconds())
    run.shop.command_line.start("doctor", log="F252.log", ORDERWRIGHT_OUTBOX_URL=dsn).wait(60)
    assert "pending orders: 5; the oldest has waited" in (run.shop.folder / "F252.log").read_text(encoding="utf-8")
    run.arm("none", "intake", ORDERWRIGHT_OUTBOX_URL=dsn)
    await_outbox_accepted(run, dsn)
    run.await_closed(1)


@row("F54", "malformed order messages arrive while the dead-letter consumer crashes", group=GROUP, letters=True)
def malformed_messages(run: Run) -> None:
    run.arm(f"before_bury:kill@30%;seed={run.seed},after_bury_before_ack:kill@30%", "keeper")
    broker = connect(BrokerSettings(url="pgmq://", dsn=run.shop.dsn, dead_queue="ow_dead"))
    publisher = broker.publisher()
    bodies = [b"", b"null", b"\xff\xfe", b"{", b"[" * 5000, b'{"order_id": "' + b"x" * 400_000 + b'"}']
    try:
        publisher.publish(
            [Outbound(queue="ow_orders", body=body, message_id=f"h-{n}") for n, body in enumerate(bodies)]
        )
    finally:
        publisher.close()
    run.record_fault(len(bodies))
    run.submit(10)
    dead_messages = "SELECT count(*) FROM dead_letters WHERE kind = 'message'"
    await_that(lambda: bool((rows := run.query(dead_messages)) and rows[0][0] >= len(bodies)), within_s=60)
    run.await_closed(1)
    run.await_finding("dead letters", "^[1-9]")


@row(
    "F91",
    "two operators retry and discard the same dead letters at once",
    group=GROUP,
    level="N",
    errors=("dead letter", "failed to process order", "one order at a time"),
)
def two_operators(run: Run) -> None:
    orders = run.new_orders(6)
    for order in orders:
        run.shop.history.expect_dead_letter(order["order_id"])
    run.arm(",".join(f"in_turn:raise@key={order['order_id']}" for order in orders))
    run.submit_orders(orders)
    await_that(lambda: len(run.query(OPEN_DEAD_LETTERS)) == len(orders), within_s=60)
    run.heal()
    options = ["--all-matching", "--reason", "two at once", "--yes"]
    running = [
        run.shop.command_line.start("dlq", action, *options) for action in ("retry", "discard", "retry", "discard")
    ]
    run.record_fault(len(running))
    for process in running:
        process.wait(60)
    discarded = "SELECT count(*) FROM dead_letters WHERE kind = 'run' AND state = 'discarded'"
    run.notes.append(f"{run.query(discarded)[0][0]} of 6 were discarded first")
    run.command("dlq", "restore", "state=discarded", "kind=run", *options)
    run.command("dlq", "retry", "kind=run", *options)
    run.await_closed(1)


@row("F91b", "a CLI command crashes before its commit and is repeated", group=GROUP)
def commands_die(run: Run) -> None:
    run.shop.configure_simulator(latency={"fixed_ms": 500})
    with run.load(8) as orders:
        run.await_started(4)
        for order in orders[:4]:
            arguments = ("orders", "cancel", order["order_id"], "--key", f"cancel {order['order_id']}")
            crashed = run.shop.command_line.start(*arguments, **run.fail_points("before_command:kill"))
            assert crashed.wait(60) in {-9, 3, 0}
            assert run.command(*arguments) in {0, 3}
    run.await_closed(1)
