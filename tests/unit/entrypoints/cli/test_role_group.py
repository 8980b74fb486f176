"""The roles of one process stop in two stages within `grace_s`, and the end of one role ends all."""

import socket
from tempfile import TemporaryDirectory
from threading import Event, Thread

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.role_group import RoleGroup


class Role:
    """Runs until it is stopped, and then until `may_end` is set."""

    def __init__(self, *, result=True, may_end=None):
        self.stopped = Event()
        self._result = result
        self._may_end = may_end or self.stopped

    def run(self):
        self._may_end.wait(60)
        if isinstance(self._result, BaseException):
            raise self._result
        return self._result

    def stop(self):
        self.stopped.set()


@pytest.fixture
def roles():
    with Runtime(load({"grace_s": "1"}, environment={})[0]) as runtime:
        yield RoleGroup(runtime)


def already_set():
    event = Event()
    event.set()
    return event


@pytest.mark.parametrize("result", [True, None, SystemExit(0), KeyError("bug")])
def test_a_role_that_ends_by_itself_is_a_failure_and_stops_the_others(roles, result):
    other = roles.add("worker", lambda _heartbeat: Role())
    roles.add("projector", lambda _heartbeat: Role(result=result, may_end=already_set()), stops_last=True)
    assert roles.run() is False
    assert roles.failure[0] == "projector"
    assert other.stopped.is_set()


def test_the_last_roles_are_stopped_even_if_an_earlier_one_never_ends(roles):
    never = Event()
    roles.add("web", lambda _heartbeat: Role(may_end=never))
    last = roles.add("projector", lambda _heartbeat: Role(), stops_last=True)
    roles.stop()
    assert roles.run() is False
    assert last.stopped.is_set()
    assert "web" in roles.running()
    assert roles.failure is None
    never.set()


def test_a_role_that_leaves_work_unfinished_fails_the_shutdown(roles):
    roles.add("worker", lambda _heartbeat: Role(result=False))
    roles.stop()
    assert roles.run() is False


def test_the_process_is_ready_only_while_every_role_is(roles):
    heartbeats = []
    for name in ("worker", "relay"):
        roles.add(name, lambda heartbeat: heartbeats.append(heartbeat) or Role())
    worker, relay = heartbeats
    worker.beat(reached=True)
    assert not roles.is_ready()
    relay.beat(reached=True)
    assert roles.is_ready()
    relay.beat(reached=True, at=-60.0)  # its consumer thread has hung since then
    assert not roles.is_ready()
    relay.beat(reached=True)
    roles.stop()
    assert not roles.is_ready()


@pytest.fixture
def systemd(monkeypatch):
    """The socket on which systemd receives notifications."""
    with TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(f"{directory}/notify")
        listener.settimeout(30)
        monkeypatch.setenv("NOTIFY_SOCKET", listener.getsockname())
        yield listener


@pytest.mark.parametrize(("reached", "wait_s"), [(True, 600), (False, 0)])
def test_systemd_is_notified_once_the_roles_are_ready_or_keep_running(roles, systemd, monkeypatch, reached, wait_s):
    monkeypatch.setattr("orderwright.entrypoints.cli.role_group.READY_WAIT_S", wait_s)
    roles.add("worker", lambda heartbeat: heartbeat.beat(reached=reached) or Role())
    thread = Thread(target=roles.run, daemon=True)
    thread.start()
    assert systemd.recv(100) == b"READY=1"
    roles.stop()
    thread.join()


def test_systemd_is_not_notified_if_a_role_fails_at_the_start(roles, systemd):
    roles.add("worker", lambda _heartbeat: Role(result=KeyError("bug"), may_end=already_set()))
    roles.run()
    systemd.settimeout(0)
    with pytest.raises(BlockingIOError):
        systemd.recv(100)
