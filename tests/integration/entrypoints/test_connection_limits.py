"""Concurrent requests do not make a process keep more database connections than the manual states."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import psycopg

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.waiting import await_that

THREADS = 4
SETTINGS_CONNECTIONS = """SELECT count(*) FROM pg_stat_activity
WHERE datname = current_database() AND application_name = 'orderwright settings'"""


def test_concurrent_first_requests_share_pools_and_leave_one_settings_connection(database, tmp_path):
    barrier = Barrier(THREADS, timeout=30)

    def concurrently(function):
        def run(_):
            barrier.wait()
            return function()

        return list(threads.map(run, range(THREADS)))

    with Runtime(Settings(database_url=database, data_dir=tmp_path)) as runtime, ThreadPoolExecutor(THREADS) as threads:
        storage, editor = runtime.storage, runtime.live_settings.editor
        for factory in (storage.store, lambda: storage.read_models().on_primary(), runtime.messaging.wake_ups, editor):
            assert len(set(map(id, concurrently(factory)))) == 1
        concurrently(editor().current)
        with psycopg.connect(database, autocommit=True) as connection:
            await_that(lambda: connection.execute(SETTINGS_CONNECTIONS).fetchone() == (1,))
