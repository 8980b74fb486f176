"""A real worker beside the logging setups that libraries document, and beside some broken ones."""

import json
import signal
from textwrap import dedent
from unittest.mock import Mock

import pytest

from orderwright import Client
from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.orders import BERLIN, order_document
from tests.kit.program import COMMAND, Program
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that
from tests.system.applications.sentry_events import sentry_events, sentry_setup

EMAIL = "customer@example.com"
SETUPS = {
    "nothing": "",
    "only the factory": "structlog.configure(logger_factory=stdlib.LoggerFactory())",
    "only the processors": "structlog.configure(processors=[processors.KeyValueRenderer()])",
    "only the wrapper": "structlog.configure(wrapper_class=stdlib.BoundLogger)",
    "reset defaults": "structlog.reset_defaults()",
    "recreate defaults": "stdlib.recreate_defaults(log_level=logging.INFO)",
    "bytes": """
        import orjson
        structlog.configure([processors.JSONRenderer(orjson.dumps)], logger_factory=structlog.BytesLoggerFactory())
    """,
    "rendered by structlog": """
        logging.basicConfig(format="%(message)s", stream=sys.stdout, level=logging.INFO)
        structlog.configure([stdlib.filter_by_level, processors.JSONRenderer()], logger_factory=stdlib.LoggerFactory())
    """,
    "rendered by logging": "structlog.configure([stdlib.render_to_log_kwargs], logger_factory=stdlib.LoggerFactory())",
    "processor formatter": """
        structlog.configure([stdlib.ProcessorFormatter.wrap_for_formatter], logger_factory=stdlib.LoggerFactory())
        handler = logging.StreamHandler()
        handler.setFormatter(stdlib.ProcessorFormatter(processor=structlog.dev.ConsoleRenderer()))
        logging.basicConfig(handlers=[handler], force=True)
    """,
    "forced basicConfig": "logging.basicConfig(level=logging.INFO, force=True)",
    "own handler": """
        logging.getLogger("shop").addHandler(logging.StreamHandler(sys.stdout))
        logging.getLogger("shop").propagate = False
    """,
    "no handlers": """
        logging.config.dictConfig({"version": 1, "disable_existing_loggers": False, "root": {"handlers": []}})
    """,
    "rich": """
        from rich.logging import RichHandler
        logging.basicConfig(level="INFO", handlers=[RichHandler(rich_tracebacks=True)], force=True)
    """,
    "bridge to structlog": """
        class Bridge(logging.Handler):
            def emit(self, record):
                structlog.get_logger().log(record.levelno, record.getMessage(), exc_info=record.exc_info)
        logging.root.handlers[:] = [Bridge()]
    """,
    "detached standard error": "import io; sys.stderr = io.TextIOWrapper(sys.stderr.detach(), encoding='utf-8')",
    "redirected standard error": """
        import io
        class ToLogger(io.TextIOBase):
            def write(self, text):
                logging.getLogger("stderr").error(text)
        sys.stderr = ToLogger()
    """,
    "record factory": """
        def create(*arguments, create=logging.getLogRecordFactory(), **options):
            record = create(*arguments, **options)
            record.order_id = None
            return record
        logging.setLogRecordFactory(create)
    """,
    "failing handler": "logging.getLogger('orderwright.exceptions').addHandler(logging.Handler())",
    "console on our logger": """
        logging.config.dictConfig({
            "version": 1,
            "disable_existing_loggers": False,
            "handlers": {"console": {"class": "rich.logging.RichHandler", "rich_tracebacks": True}},
            "loggers": {"orderwright": {"handlers": ["console"], "propagate": True}},
        })
    """,
    "bridge to loguru": """
        from loguru import logger
        class Intercept(logging.Handler):
            def emit(self, record):
                logger.opt(exception=record.exc_info).log(record.levelname, record.getMessage())
        logging.basicConfig(handlers=[Intercept()], level=0, force=True)
    """,
    "queue": """
        import queue
        records = queue.SimpleQueue()
        listener = logging.handlers.QueueListener(records, *logging.root.handlers)
        logging.root.handlers[:] = [logging.handlers.QueueHandler(records)]
        listener.start()
    """,
}
EVERY_COMMIT = {"only the factory", "processor formatter", "no handlers"}
STEP = """
from orderwright import CustomStep

def book(order, key):
    import shop_logging, logging, structlog
    logging.getLogger("shop").info("standard-line")
    structlog.get_logger("shop").info("structured-line", erp_document=18)
    structlog.contextvars.bind_contextvars(who=order.customer.email)
    raise ValueError(order.customer.email)

step = CustomStep("erp", before="authorize", run=book, personal_data=True)
"""
IMPORTS = "import logging.config, logging.handlers, sys, structlog\nfrom structlog import processors, stdlib\n"
LOGGING_ADAPTER = """
import logging
from orderwright import adapters

class Risk:
    def assess(self, request):
        logging.getLogger(__name__).info("sending %s", request)
        raise adapters.Transient("the service is down")
"""
RULE_ADAPTER_AND_PROJECTION = """
from orderwright import Projection, Table, events, handles

def hold(order):
    if order.order_id == "for the rule":
        raise ValueError("private " + "rule")

class Risk:
    def assess(self, *arguments, **options):
        raise ValueError("private " + "adapter")

class Report(Projection):
    name = "report"
    version = 1
    rows = Table("report_rows", {"id": "text"}, key=["id"])

    @handles(events.OrderPlaced)
    def placed(self, envelope, batch):
        raise ValueError("private " + "projection")
"""


@pytest.fixture
def client(program, database, monkeypatch):
    """Give the worker the settings of a production shop without providers, and return a client."""
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", MASTER_KEY)
    services = {"PAYMENT": "none", "RISK": "none", "MAIL": "none", "CARRIER": "manual", "WAREHOUSE": "manual"}
    program.environment |= {f"ORDERWRIGHT_{name}_SERVICE": value for name, value in services.items()}
    program.environment |= {"ORDERWRIGHT_MASTER_KEY": MASTER_KEY, "ORDERWRIGHT_ATTEMPTS": "1"}
    with Client.connect(database) as client:
        yield client


def run_step(program, client, setup, *, at_import=True, until="custom code raised", **environment):
    (program.folder / "shop_logging.py").write_text(IMPORTS + dedent(setup))
    (program.folder / "shop.py").write_text(("import shop_logging" if at_import else "") + STEP)
    client.submit(order_document("A/1", email=EMAIL))
    with program.running("worker", ORDERWRIGHT_CUSTOM_STEPS="shop:step", **environment) as worker:
        worker.await_output("custom code raised")
        worker.await_output(until)
        worker.process.send_signal(signal.SIGTERM)
        assert worker.process.wait(60) == 0
    return worker.log.read_text()


def assert_our_lines_are_unchanged(log):
    [failure] = [json.loads(line) for line in log.splitlines() if "custom code" in line]
    assert set(failure) == {"event", "level", "timestamp", "name", "order_id", "step", "exception"}
    assert (failure["order_id"], failure["step"]) == ("A/1", "erp")
    assert log.count('"event": "stopping;') == 1
    assert EMAIL not in log


@pytest.mark.parametrize(
    ("name", "at_import"),
    [
        pytest.param(name, at_import, marks=() if name in EVERY_COMMIT else pytest.mark.night)
        for name in SETUPS
        for at_import in (True, False)
    ],
)
def test_each_line_appears_once_and_only_sentry_gets_the_message(program, client, name, at_import):
    setup = sentry_setup() + dedent(SETUPS[name])
    log = run_step(program, client, setup, at_import=at_import, until="standard-line")
    assert [message for message, _ in sentry_events(program.folder)] == [EMAIL]
    assert [log.count(text) for text in ("standard-line", "structured-line", "erp_document")] == [1, 1, 1], log
    assert_our_lines_are_unchanged(log)


def test_a_dict_config_that_disables_existing_loggers_affects_neither_later_loggers_nor_sentry(program, client):
    setup = "logging.getLogger('orderwright.exceptions')\nlogging.config.dictConfig({'version': 1})"
    log = run_step(program, client, sentry_setup() + setup)
    assert "standard-line" in log
    assert [message for message, _ in sentry_events(program.folder)] == [EMAIL]


@pytest.mark.parametrize("at_import", [True, False])
def test_a_redacting_processor_in_configure_once_applies(program, client, at_import):
    setup = """
        def redact(logger, method, entry):
            return entry | {"erp_document": "hidden"}
        structlog.configure_once([redact, processors.KeyValueRenderer()])
    """
    assert "erp_document='hidden'" in run_step(program, client, setup, at_import=at_import)


def test_an_adapter_that_logs_its_request_logs_no_personal_data(program, client):
    (program.folder / "shop.py").write_text(LOGGING_ADAPTER)
    client.submit(order_document("A/1", email=EMAIL, ship_to=BERLIN))
    with program.running("worker", ORDERWRIGHT_RISK_SERVICE="shop:Risk") as worker:
        worker.await_output("sending AssessRisk(")
        log = worker.stop().err
    assert EMAIL not in log
    assert BERLIN["street"] not in log


def test_orders_continue_while_the_log_disk_is_full(program, client):
    (program.folder / "shop.py").write_text(
        STEP.replace("raise ValueError", "print(flush=True); open('booked', 'w').write")
    )
    (program.folder / "shop_logging.py").touch()
    command = ["sh", "-c", 'exec "$@" >/dev/full 2>&1', "sh", *COMMAND]
    full_disk = Program(program.folder, program.environment, command=command)
    client.submit(order_document("A/1", email=EMAIL))
    with full_disk.running("run", f"--port={reserve_port()}", ORDERWRIGHT_CUSTOM_STEPS="shop:step") as run:
        await_that(lambda: (program.folder / "booked").exists() or run.process.poll() is not None, within_s=60)
        assert run.process.poll() is None
        run.process.send_signal(signal.SIGTERM)
        assert run.process.wait(60) == 0


def test_a_shop_that_silences_its_own_log_keeps_ours(program, client):
    setup = """
        logging.disable()
        structlog.configure_once(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    """
    log = run_step(program, client, setup)
    assert "-line" not in log
    assert_our_lines_are_unchanged(log)


def test_the_pgmq_library_does_not_log_to_loguru(client, monkeypatch):
    loguru = Mock()
    monkeypatch.setattr("pgmq.logger.LoggingManager.get_logger", loguru)
    client.submit(order_document())
    client.close()
    assert loguru.called
    assert loguru.return_value.mock_calls == []


def test_the_shop_can_use_the_rich_tracebacks_of_structlog(program, client):
    setup = "structlog.dev.RichTracebackFormatter()(sys.stdout, (KeyError, KeyError(), None))"
    assert "KeyError" in run_step(program, client, setup, PYTHONUTF8="1")  # the variable starts a new interpreter


def test_only_the_handlers_of_the_trackers_logger_get_the_exception(program, client):
    setup = """
        class Tracker(logging.FileHandler):
            def format(self, record):
                return f"{super().format(record)}: {record.exc_info[1]}"
        for name in ("root", "orderwright", "orderwright.exceptions"):
            logging.getLogger(name).addHandler(Tracker(f"{name}.txt"))
    """
    run_step(program, client, setup)
    assert [(program.folder / name).read_text() for name in ("root.txt", "orderwright.txt")] == ["", ""]
    text = (program.folder / "orderwright.exceptions.txt").read_text()
    assert "order_id=A/1 step=erp" in text
    assert text.endswith(f"in book\nValueError: {EMAIL}\n")


@pytest.mark.parametrize(
    ("command", "setting", "message", "fields"),
    [
        ("worker", {"ORDERWRIGHT_HOLD_RULE": "shop:hold"}, "private rule", {}),
        ("worker", {"ORDERWRIGHT_RISK_SERVICE": "shop:Risk"}, "private adapter", {"step": "risk"}),
        ("projector", {"ORDERWRIGHT_PROJECTIONS": "shop:Report"}, "private projection", {"projection": "report"}),
    ],
)
def test_sentry_gets_the_exception_with_the_order(program, client, command, setting, message, fields):
    (program.folder / "shop.py").write_text(sentry_setup() + RULE_ADAPTER_AND_PROJECTION)
    assert program.call("migrate", "up", **setting).code == 0
    client.submit(order_document("for the rule"))
    with program.running(command, **setting) as process:
        process.await_output("raised an exception")
        await_that(lambda: sentry_events(program.folder))
        log = process.stop().err
    reported, extra = sentry_events(program.folder)[0]
    assert reported == message
    assert extra.items() >= {"order_id": "for the rule", **fields}.items()
    assert message not in log
