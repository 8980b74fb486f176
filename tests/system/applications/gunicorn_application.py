"""A WSGI application that connects on import, which `gunicorn --preload` does before it forks its workers."""

import os

if os.environ["SHOP_WORKER"] == "gevent-patched-first":
    from gevent import monkey

    monkey.patch_all()

import atexit
import json

from orderwright import Client, OrderProducer, Transient

client = Client.connect()
producer = OrderProducer.connect(os.environ["SHOP_PRODUCER_URL"] or None)
atexit.register(producer.close)
client.submit(os.environ["SHOP_FIRST_ORDER"])
producer.submit(os.environ["SHOP_FIRST_ORDER"])

ROUTES = {
    "/client": lambda order: client.get_order(client.submit(order).order_id).order_id,
    "/producer": producer.submit,
    "/ping": lambda _: "pong",
}


def application(environ, start_response):
    try:
        answer = ROUTES[environ["PATH_INFO"]](json.load(environ["wsgi.input"]))
    except Transient as error:
        answer = repr(error)
    start_response("200 OK", [])
    return [answer.encode()]
