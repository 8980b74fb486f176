"""Let the shop's code use Django's ORM outside Django's own processes. Without Django, nothing here has an effect."""

import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import cache
from threading import RLock

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.import_errors import describe_import_error

log = get_logger()

_setup_lock = RLock()  # the roles of `orderwright run` import the shop's modules on several threads


@cache
def set_up_django() -> None:
    """Load the apps of `DJANGO_SETTINGS_MODULE`, unless the process belongs to an application that manages Django.

    `django.setup()` would also apply the project's `LOGGING`, whose files and handlers are meant for its web server.
    """
    if not os.environ.get("DJANGO_SETTINGS_MODULE"):
        return
    with _setup_lock:
        if "django.conf" in sys.modules:
            return
        try:
            from django.apps import apps
            from django.conf import settings

            apps.populate(settings.INSTALLED_APPS)
        except Exception as error:  # noqa: BLE001 - the shop's module may not need Django, or may set it up itself
            log.warning("cannot set up Django from DJANGO_SETTINGS_MODULE", reason=describe_import_error(error))


def close_old_connections(*, keep_persistent: bool = True) -> None:
    """Close this thread's broken and expired connections, as Django does before and after each request.

    Without `keep_persistent`, also close those that `CONN_MAX_AGE` would keep.

    A connection with an open transaction stays open, because the transaction belongs to the caller, such as a test.
    """
    if not _uses_django():
        return
    from django.db import connections

    with suppress(Exception):  # a cleanup must not replace the call's result; the next query reports the problem
        for connection in connections.all(initialized_only=True):
            has_manual_transaction = not connection.autocommit and not connection.errors_occurred
            if connection.in_atomic_block or has_manual_transaction:
                continue
            if keep_persistent:
                connection.close_if_unusable_or_obsolete()
            else:
                connection.close()


@asynccontextmanager
async def own_query_thread() -> AsyncIterator[None]:
    """Give a coroutine its own thread and connections for Django's async queries, as an ASGI request has.

    By default, all coroutines would share one thread, so one slow query would delay every async step.
    """
    if not _uses_django():
        yield
        return
    from asgiref.sync import ThreadSensitiveContext, sync_to_async
    from django.db import connections

    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            with suppress(Exception):  # a cleanup must not replace the call's result
                await sync_to_async(connections.close_all)()


def _uses_django() -> bool:
    """Return whether Django is set up in this process."""
    apps = getattr(sys.modules.get("django.apps"), "apps", None)
    return apps is not None and bool(apps.ready)
