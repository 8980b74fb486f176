"""Alias of `orderwright.infrastructure.messaging.amqp_frame_sanitizer`."""

from orderwright.infrastructure.messaging.amqp_frame_sanitizer import *
