"""Test that the intake consumer stops if its polling timeout expires while a signal handler runs."""

import subprocess
import sys

PROGRAM = """
import signal, threading
from unittest.mock import Mock
from orderwright.workers.intake.consumer import POLL_INTERVAL_S, IntakeConsumer

consumer = IntakeConsumer(Mock(), Mock(accept=lambda *_: []), Mock(), Mock())

def stop_slowly(*_):
    consumer.stop()
    threading.Event().wait(POLL_INTERVAL_S)

signal.signal(signal.SIGALRM, stop_slowly)
signal.setitimer(signal.ITIMER_REAL, POLL_INTERVAL_S / 2)
consumer.run()
"""


def test_a_signal_near_the_polling_timeout_stops_the_consumer():
    assert subprocess.run([sys.executable, "-c", PROGRAM], timeout=60, check=False).returncode == 0
