"""Former import path of `OrderProducer`. New code should import it from `orderwright`."""

from orderwright.entrypoints.client.order_producer import *
