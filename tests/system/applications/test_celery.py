"""The clients inside an application that shares kombu and psycopg with them."""

import json
from pathlib import Path

from tests.kit.orders import order_document
from tests.kit.web.api_server import api_server


def test_the_clients_change_nothing_global_and_celery_keeps_pickle_and_gzip(python, database):
    application = Path(__file__).with_name("celery_application.py")
    with api_server(database) as api:
        output = python(application, json.dumps(order_document()), api.url, api.token, DATABASE_URL=database)
    assert output == ""
