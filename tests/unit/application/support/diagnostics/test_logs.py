"""Tests for log formatting, the key allowlist and value sanitization."""

import ast
import asyncio
import io
import json
import logging
import multiprocessing
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any, Literal

import pytest
import structlog
import urllib3

from orderwright.application.support import user_code
from orderwright.application.support.diagnostics import log_fields, log_policy, logs
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.failures import format_frames
from tests.kit.paths import ROOT

CARD = "4111111111111111"
Lines = Callable[[], list[dict[str, Any]]]


@pytest.fixture(autouse=True)
def _restore_logging(monkeypatch) -> Iterator[None]:
    monkeypatch.setattr(logging, "lastResort", logging.lastResort)
    monkeypatch.setattr(logging, "raiseExceptions", logging.raiseExceptions)
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
    structlog.reset_defaults()


def configured(*, pretty: bool = False, level: Literal["debug", "info", "warning", "error"] = "info") -> io.StringIO:
    stream = io.StringIO()
    logs.configure(pretty=pretty, level=level, stream=stream)
    return stream


def entries(stream: io.StringIO) -> list[dict[str, Any]]:
    return [json.loads(line) for line in stream.getvalue().splitlines()]


def fail(card: str, message: str = "no") -> None:
    raise ValueError(message + card[:0])


def test_an_entry_and_its_newline_are_one_write() -> None:
    """The processes of `web --workers` share one stream, which can be unbuffered."""
    writes = []

    class Stream(io.StringIO):
        def write(self, text: str) -> int:
            writes.append(text)
            return len(text)

    logs.configure(pretty=False, level="info", stream=Stream())
    get_logger().info("stopping")
    assert [text[-2:] for text in writes] == ["}\n"]


def test_the_log_drops_lines_while_its_stream_is_full_and_then_continues(monkeypatch) -> None:
    reading, writing = os.pipe()
    os.set_blocking(reading, False)
    os.set_blocking(writing, False)
    with os.fdopen(reading, "rb") as reader, os.fdopen(writing, "w") as writer:
        monkeypatch.setattr("sys.stderr", writer)
        monkeypatch.setattr("sys.__stderr__", writer)
        logs.configure(pretty=False, level="info")
        os.write(writing, bytes(2**21))
        for logger in (get_logger(), structlog.get_logger(), logging.getLogger("shop")):  # noqa: TID251 - as the shop
            logger.warning("dropped")
        reader.read()
        get_logger().info("written")
        assert json.loads(reader.read())["event"] == "written"


def test_a_closed_stream_does_not_raise() -> None:
    configured().close()
    get_logger().info("dropped")


def test_a_processor_that_the_shop_adds_once_runs_before_the_line_is_written() -> None:
    stream = configured()
    defaults = structlog.get_config()["processors"]
    structlog.configure_once([lambda _logger, _method, entry: entry | {"card": "hidden"}, *defaults])
    structlog.get_logger().info("booked", card=CARD)  # noqa: TID251 - as the shop
    assert [entry["card"] for entry in entries(stream)] == ["hidden"]


def test_the_shop_can_replace_only_the_destination_of_structlog() -> None:
    stream, file = configured(), io.StringIO()
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(file))
    structlog.get_logger().info("booked")  # noqa: TID251 - as the shop
    assert (entries(stream), [entry["event"] for entry in entries(file)]) == ([], ["booked"])


def test_the_shop_can_insert_a_processor_before_the_last_one() -> None:
    stream = configured()
    *first, last = structlog.get_config()["processors"]
    structlog.configure(processors=[*first, lambda _, __, entry: entry | {"password": "hidden"}, last])
    structlog.get_logger().info("booked", password=CARD)  # noqa: TID251 - as the shop
    assert [(entry["event"], entry["password"]) for entry in entries(stream)] == [("booked", "hidden")]


def test_an_entry_is_one_line_of_json_with_time_and_level() -> None:
    stream = configured()
    get_logger().info("order placed", order_id="o1")
    [entry] = entries(stream)
    assert (entry["event"], entry["level"], entry["order_id"]) == ("order placed", "info", "o1")
    assert entry["timestamp"].endswith("Z")


@pytest.mark.parametrize("pretty", [True, False])
def test_keys_outside_the_allowlist_are_dropped(pretty: bool) -> None:
    stream = configured(pretty=pretty)
    get_logger().info("order placed", order_id="o1", body=CARD, payment_token="tok")
    assert CARD not in stream.getvalue()
    assert "tok" not in stream.getvalue()
    assert "o1" in stream.getvalue()


@pytest.mark.parametrize("pretty", [True, False])
def test_traceback_omits_local_variables(pretty: bool) -> None:
    stream = configured(pretty=pretty)
    card = CARD
    try:
        fail(card)
    except ValueError:
        get_logger().exception("it failed")
    assert "ValueError" in stream.getvalue()
    assert "in fail" in stream.getvalue()
    assert CARD not in stream.getvalue()


@pytest.mark.parametrize("pretty", [True, False])
@pytest.mark.parametrize(
    "text", ["a\nforged line", "a\r\nb", "\x1b[2Jgone", "\x9b2J", "a\u202eb", "a\u2066b", "\x00", "\ud800"]
)
def test_values_cannot_inject_lines_or_terminal_escapes(pretty: bool, text: str) -> None:
    stream = configured(pretty=pretty)
    get_logger().info(text, reason=text, orders=[text], runs={text: text})
    written = stream.getvalue()
    assert written.count("\n") == 1
    if not pretty:
        decoded = json.loads(written)
        written = "".join(map(str, [decoded["event"], decoded["reason"], *decoded["orders"], decoded["runs"]]))
    assert not set(written) & set("\r\x1b\x9b\u202e\u2066\x00\ud800")


@pytest.mark.parametrize("pretty", [True, False])
def test_exception_message_cannot_inject_terminal_escapes(pretty: bool) -> None:
    stream = configured(pretty=pretty)
    try:
        fail(CARD, "\x1b[2J\u202egone")
    except ValueError:
        get_logger().exception("it failed")
    assert "ValueError" in stream.getvalue()
    assert not set(stream.getvalue()) & set("\x1b\u202e")


def test_long_values_are_truncated() -> None:
    stream = configured()
    get_logger().info("x", reason="a" * 10_000, orders=["b" * 10_000] * 1_000)
    assert len(stream.getvalue()) < 60_000
    assert len(entries(stream)[0]["reason"]) == log_fields.VALUE_LIMIT


def test_entries_below_the_level_are_dropped() -> None:
    stream = configured(level="warning")
    get_logger().info("quiet")
    get_logger().warning("loud")
    assert [entry["event"] for entry in entries(stream)] == ["loud"]


def test_library_loggers_use_the_same_format() -> None:
    stream = configured()
    logging.getLogger("kombu.some").warning("it is %s\nforged", "away")
    [entry] = entries(stream)
    assert (entry["event"], entry["level"], entry["logger"]) == ("it is away\\nforged", "warning", "kombu.some")


def log_a_url_in_a_library() -> None:
    urllib3.Retry(3).increment("GET", "/orders?token=secret")


def test_libraries_log_nothing_below_a_warning() -> None:
    stream = configured(level="debug")
    log_a_url_in_a_library()
    asyncio.new_event_loop().close()  # logs its selector
    assert stream.getvalue() == ""


def test_a_library_logs_at_a_level_that_the_shop_has_set(caplog: pytest.LogCaptureFixture) -> None:
    stream = configured(level="debug")
    with caplog.at_level(logging.DEBUG, "urllib3"):
        log_a_url_in_a_library()
    assert "/orders" in stream.getvalue()


def test_an_installed_package_that_the_settings_name_is_the_shops_code(request: pytest.FixtureRequest) -> None:
    stream = configured(level="debug")
    request.addfinalizer(lambda: logging.getLogger("urllib3").setLevel(logging.NOTSET))
    user_code.import_object("urllib3.util:Retry")
    log_a_url_in_a_library()
    assert "/orders" in stream.getvalue()


@pytest.mark.parametrize(("level", "count"), [("debug", 4), ("info", 3), ("warning", 2), ("error", 1)])
def test_the_shops_loggers_follow_the_level(level: Any, count: int, request: pytest.FixtureRequest) -> None:
    stream = configured(level=level)
    request.addfinalizer(lambda: logging.getLogger("tests").setLevel(logging.NOTSET))
    logging.getLogger("tests").setLevel(logging.NOTSET)  # an earlier command may have imported a test's step
    user_code.import_object(f"{__name__}:fail")
    for logger in (logging.getLogger(__name__), structlog.get_logger()):  # noqa: TID251 - as the shop
        for method in (logger.debug, logger.info, logger.warning, logger.exception):
            method("booked")
    assert len(entries(stream)) == 2 * count


def test_the_shops_extra_fields_appear_without_the_contents_of_objects(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = configured()
    monkeypatch.setattr(log_policy, "shop_packages", {"shop"})
    logging.getLogger("shop.erp").warning("booked", extra={"event": "SO\n1", "lines": 2, "order": {"card": CARD}})
    [entry] = entries(stream)
    assert (entry["event"], entry["extra"]) == ("booked", {"event": "SO\\n1", "lines": 2, "order": "<dict>"})


@pytest.mark.parametrize("name", ["erp_library.http", "root"])
def test_a_librarys_extra_fields_do_not_appear(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    stream = configured()
    monkeypatch.setattr(logging.getLogger("erp_library"), "level", logging.WARNING)
    logging.getLogger(name).warning("request failed", extra={"body": "Torstr. 1"})
    [entry] = entries(stream)
    assert (entry["event"], entry.get("extra")) == ("request failed", None)


@pytest.mark.parametrize("is_development", [True, False])
def test_only_development_shows_the_message_of_the_shops_exception(is_development: bool) -> None:
    logs.configure(pretty=False, level="info", stream=io.StringIO(), is_development=is_development)
    assert (CARD in format_frames(ValueError(CARD))) == is_development


def test_a_malformed_log_call_neither_raises_nor_prints_its_arguments(capsys: pytest.CaptureFixture[str]) -> None:
    stream = configured()
    logging.getLogger("amqp").warning("%d of %s", CARD)  # noqa: PLE1206 - that is the point
    assert CARD not in stream.getvalue() + capsys.readouterr().err
    assert [entry["event"] for entry in entries(stream)] == ["%d of %s"]


def test_the_traceback_of_a_library_is_kept() -> None:
    stream = configured()
    try:
        fail(CARD)
    except ValueError:
        logging.getLogger("kombu").exception("it failed")
    assert "ValueError" in entries(stream)[0]["exception"]


@pytest.mark.parametrize(
    ("text", "shown"),
    [("plain", "plain"), ("Zoë", "Zoë"), ("a\tb", "a\\tb"), ("\u202e", "\\u202e"), ("\U0001f600", "\U0001f600")],
)
def test_printable_escapes_only_control_characters(text: str, shown: str) -> None:
    assert log_fields.printable(text) == shown


@pytest.mark.parametrize("package", ["application", "infrastructure", "workers", "entrypoints"])
def test_every_logged_key_is_in_the_allowlist(package: str) -> None:
    """The allowlist drops unknown keys silently."""
    sources = [path.read_text(encoding="utf-8") for path in (ROOT / package).rglob("*.py")]
    trees = [ast.parse(source) for source in sources if "log." in source]
    calls = [
        node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call) and _is_log_method(node.func)
    ]
    keys = {keyword.arg for call in calls for keyword in call.keywords if keyword.arg}
    assert calls
    assert keys <= log_fields.ALLOWED


def test_retry_loops_log_each_reason_once_and_other_entries_are_never_dropped() -> None:
    stream = configured()
    for failures in range(3):
        get_logger().warning("retrying", reason="refused", failures=failures, throttle=True)
        get_logger().warning("retrying", reason="read-only", failures=failures, throttle=True)
        logging.getLogger("psycopg.pool").warning("pool")
        get_logger("consumer").warning("broker", throttle=True)
        get_logger().warning("sign-in")
    assert [entry["event"] for entry in entries(stream)] == ["retrying"] * 2 + ["pool", "broker"] + ["sign-in"] * 3
    assert "throttle" not in stream.getvalue()


def test_a_lasting_outage_is_logged_again_after_a_minute() -> None:
    throttle = log_fields.Throttle(iter([0.0, 59.0, 60.0]).__next__)
    assert [throttle.allows({"event": "retrying", "throttle": True}) for _ in range(3)] == [True, False, True]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_child_that_is_forked_during_a_write_can_log() -> None:
    writing, forked = threading.Event(), threading.Event()

    class SlowStream(io.StringIO):
        def write(self, text):
            if not writing.is_set():
                writing.set()
                forked.wait()
            return super().write(text)

    logs.configure(pretty=False, level="info", stream=SlowStream())
    parent = threading.Thread(target=lambda: get_logger().info("parent"))
    parent.start()
    writing.wait()
    shop_log = structlog.get_logger()  # noqa: TID251 - the shop's code uses the global configuration
    child = multiprocessing.get_context("fork").Process(target=shop_log.info, args=["child"])
    child.start()
    forked.set()
    parent.join()
    child.join(20)
    child.kill()
    assert child.exitcode == 0


def _is_log_method(function: ast.expr) -> bool:
    return (
        isinstance(function, ast.Attribute)
        and isinstance(function.value, ast.Name)
        and function.value.id == "log"
        and function.attr in {"debug", "info", "warning", "error", "exception"}
    )
