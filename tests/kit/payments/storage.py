"""In-memory fakes of the tables that store incoming webhooks and link payments to orders, for one order."""

from datetime import timedelta

from orderwright.application.ports.payment_bindings import InstallationRecord

ORDER = "o1"


class Inbox:
    def __init__(self, store):
        self._store = store
        self._cursor = store.now() - timedelta(days=1)
        self.pending, self.done = {}, set()

    def add(self, webhook):
        is_new = webhook.id not in self.done and webhook.id not in self.pending
        if is_new:
            self.pending[webhook.id] = webhook
        return is_new

    def claim(self, _limit):
        return [(webhook, 1) for webhook in self.pending.values()]

    def complete(self, webhook, *, error="", **_):
        assert not error, f"webhook: {error}"
        self.done.add(self.pending.pop(webhook.id).id)

    def postpone(self, _webhook, _pause, error):
        assert "in progress" in error, f"webhook: {error}"

    def expedite(self, _order_id, steps, _part):
        """Leave the jobs at their due times: expediting them must not be needed for correctness."""
        return [], any(run.state == "running" and run.key.step in steps for run in self._store.runs())

    def claim_cursor(self, _interval):
        return self._cursor

    def advance_cursor(self, position):
        self._cursor = position


class Bindings(set):
    def orders_of(self, payments):
        return {payment: ORDER for payment in payments if payment in self}

    def bind(self, payment, order_id):
        self.add(payment)
        return order_id

    def has_only_reusable_tokens(self):
        return False

    def installation(self):
        return InstallationRecord(id="test")
