"""Message broker adapters for RabbitMQ, PGMQ and in-memory queues, built on kombu and selected by URL.

`broker.connect(settings)` returns a factory for publishers, which send confirmed batches, and consumers, which each run
in a thread. Both use a `BrokerConnection`, whose subclasses handle the differences between kombu's transports.
"""
