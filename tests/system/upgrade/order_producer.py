"""A checkout that uses `OrderProducer`. It prints the package's path, and then the ID of each accepted input order."""

import os
import sys

import orderwright

if __name__ == "__main__":
    with orderwright.OrderProducer.connect(os.environ["ORDERWRIGHT_BROKER_URL"]) as producer:
        print(orderwright.__file__, flush=True)  # noqa: T201
        for line in sys.stdin.buffer:
            print(producer.submit(line), flush=True)  # noqa: T201
