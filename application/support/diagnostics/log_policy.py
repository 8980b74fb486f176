"""What this process may log about the shop's code. Unlike `logs.py`, this module does not import structlog."""

import logging
import threading

owns_process = threading.Event()
"""Set in Orderwright's own commands, and clear in an application that imports the client."""
log_messages = threading.Event()
"""Set in development, where the log may show the messages of exceptions."""
shop_packages: set[str] = set()
"""The top-level names of the modules that the settings name as the shop's code."""
shop_level: int = logging.NOTSET
"""The setting `log_level`, for the loggers of the shop's packages."""
