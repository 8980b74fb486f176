"""A type alias for objects from the kombu, py-amqp and pgmq libraries, which lack useful type annotations."""

from typing import Any, TypeAlias

Untyped: TypeAlias = Any
