"""`from workers.producer import OrderProducer`, now `from orderwright import OrderProducer`."""

from orderwright.entrypoints.client.order_producer import *
