"""A gateway whose calls of one type block until the test lets them through."""

import threading


class GatedCalls:
    """Pass calls to `world`. While the gate is closed, each call of `request_type` waits for `let_one_through`."""

    def __init__(self, world, request_type):
        self.blocked = []
        self._is_closed = False
        self._lock = threading.Lock()
        self._request_type = request_type
        self._call = world.call
        world.call = self.call

    def call(self, request, **options):
        turn = threading.Event()
        with self._lock:
            if self._is_closed and isinstance(request, self._request_type):
                self.blocked.append(turn)
            else:
                turn.set()
        turn.wait()
        return self._call(request, **options)

    def close(self):
        self._is_closed = True

    def let_one_through(self):
        self.blocked.pop(0).set()

    def open(self):
        with self._lock:
            self._is_closed = False
            while self.blocked:
                self.let_one_through()
