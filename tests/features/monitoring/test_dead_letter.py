"""Work that needs an operator appears in the metrics and in the alerts."""

from werkzeug.test import Client

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.web import metrics_application
from tests.kit.orders import order_document


def test_a_dead_letter_is_counted_and_reported(pipeline, run_command):
    pipeline.configure_services(faults_of={"authorize": {"other_amount": 1.0}})
    pipeline.client.submit(order_document("o1"))
    pipeline.run_until_idle()
    with Runtime(load({})[0]) as runtime:
        metrics = Client(metrics_application(runtime)).get("/metrics").text
    assert "orderwright_dead_letters 1.0" in metrics
    assert "dead letter" in run_command("alerts --once", code=1)
