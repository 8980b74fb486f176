"""Type alias for values from kombu, py-amqp and pgmq that have no useful type annotations."""

from typing import Any, TypeAlias

Untyped: TypeAlias = Any
