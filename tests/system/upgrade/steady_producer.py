"""A checkout that publishes orders with `OrderProducer` until its input ends. It prints each outcome and never retries."""

import json
import os
import select
import sys
from itertools import count

from orderwright import OrderProducer, OutcomeUnknown

INTERVAL_S = 0.5

if __name__ == "__main__":
    with OrderProducer.connect(os.environ["ORDERWRIGHT_BROKER_URL"]) as producer:
        for number in count(1):
            order = {**json.loads(sys.argv[1]), "order_id": f"PRODUCER-{number}"}
            try:
                print(producer.submit(order), "accepted", flush=True)  # noqa: T201
            except OutcomeUnknown:
                print(order["order_id"], "unknown", flush=True)  # noqa: T201
            if select.select([sys.stdin], [], [], INTERVAL_S)[0]:
                break
