"""Read what has happened to the transfers that a receipt or a cancellation may concern."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from datetime import datetime

from orderwright.application.commands.stock_command import StockCommand, StockContext
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.stock import StockEvent, StockReceived
from orderwright.domain.streams import warehouse_and_sku
from orderwright.domain.transfers import Transfer


class TransferHistory:
    """The transfers with one delivery ID, for the SKUs of some commands."""

    def __init__(self, delivery: str, commands: Sequence[StockCommand], context: StockContext) -> None:
        self._delivery = delivery
        self._stock = context.stock
        self.announcements = context.store.stock.announcements(delivery)
        self._transfers = defaultdict[str, list[Transfer]](list)
        skus = {command.sku for command in commands}
        for stream, first in self.announcements.items():
            warehouse, sku = _warehouse_and_sku(stream)
            if first.origin and sku in skus:
                self._transfers[sku].append(Transfer(sku=sku, destination=warehouse, first=first))
        times = dict[str, datetime]()
        for command in commands:
            for transfer in self._transfers[command.sku]:
                for stream in map(command.stream, (command.warehouse, transfer.destination, transfer.first.origin)):
                    times[stream] = min(transfer.first.at, times.get(stream, transfer.first.at))
        self.versions = dict(context.store.stock.versions_before(times)) if times else {}
        rows = context.store.read(self.versions) if times else ()
        for row in sorted(rows, key=lambda row: row.position):
            self.versions[row.stream] = row.version
            self.apply(row.stream, row.event)
        pairs = [(stream, delivery) for stream in times if stream not in self.announcements]
        self._received_earlier = Counter(context.store.stock.received(pairs) if pairs else {})
        for row in rows:
            if isinstance(row.event, StockReceived):
                self._received_earlier[row.stream, row.event.delivery] -= row.event.quantity

    def apply(self, stream: str, event: StockEvent) -> None:
        """Apply a stored event, or one that an earlier command of the batch will store."""
        warehouse, sku = _warehouse_and_sku(stream)
        for transfer in self._transfers[sku]:
            transfer.apply(warehouse, event)

    def find(self, command: StockCommand) -> Transfer | None:
        """Return the transfer whose units the command's warehouse gets. Raises `CommandRefused` if that is unclear."""
        stream = command.stream()
        announced = self._stock[stream].incoming.get(self._delivery) or self.announcements.get(stream)
        if (announced and not announced.origin) or self._received_earlier[stream, self._delivery] > 0:
            return None  # a supplier uses the same ID
        transfers = self._transfers[command.sku]
        unfinished = [transfer for transfer in transfers if transfer.unreceived()]
        candidates = [transfer for transfer in unfinished if transfer.destination == command.warehouse] or unfinished
        if len(candidates) > 1:
            raise CommandRefused(
                f"several transfers of {command.sku} have this ID; receive the units at their destination, then "
                f"transfer them to {command.warehouse}",
                field="delivery",
            )
        return next(iter(candidates or transfers), None)


def _warehouse_and_sku(stream: str) -> tuple[str, str]:
    warehouse, sku = warehouse_and_sku(stream)
    return warehouse, decode_id(sku)
