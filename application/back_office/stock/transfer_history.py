"""Read what has happened to the transfers that a receipt may concern."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime

from orderwright.application.pipeline.commands.stock_command import StockCommand, StockContext
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.stock import BookingEvent, StockReceived
from orderwright.domain.stock.transfers import Transfer
from orderwright.domain.streams import warehouse_and_sku


class TransferHistory:
    """The transfers with one delivery ID, for the SKUs of some commands."""

    def __init__(self, delivery: str, commands: Sequence[StockCommand], context: StockContext) -> None:
        self._delivery = delivery
        self._stock = context.stock
        self._store = context.store.stock
        self._transfers = defaultdict[str, list[Transfer]](list)  # by decoded SKU
        self._versions = dict[str, int]()
        self._received_earlier = Counter[tuple[str, str]]()  # by (stream, delivery ID), before the transfer left
        self.announcements = self._store.announcements(delivery)
        for stream, first in self.announcements.items():
            if first.origin:  # a supplier's delivery has none
                warehouse, sku = _warehouse_and_decoded_sku(stream)
                self._transfers[sku].append(Transfer(destination=warehouse, first=first))
        if departures := self._departures(commands):
            self._replay(departures)

    def apply(self, stream: str, event: BookingEvent) -> None:
        """Apply a stored event, or one that an earlier command of the batch will store."""
        warehouse, sku = _warehouse_and_decoded_sku(stream)
        for transfer in self._transfers[sku]:
            transfer.apply(warehouse, event)

    def version(self, stream: str) -> int:
        """Return a version up to which this history includes all bookings of the stream."""
        return self._stock.version(stream) if stream in self._stock else self._versions[stream]

    def find(self, command: StockCommand) -> Transfer | None:
        """Return the transfer whose units the command's warehouse gets, or None to book them as a supplier's.

        Raises `CommandRefused` if the units would stay in transit, because they can be from several transfers.
        """
        stream = command.stream()
        announced = self._stock[stream].incoming.get(self._delivery) or self.announcements.get(stream)
        is_from_supplier = announced is not None and not announced.origin
        if is_from_supplier or self._received_earlier[stream, self._delivery] > 0:
            return None
        transfers = self._transfers[command.sku]
        unfinished = [transfer for transfer in transfers if transfer.unreceived()]
        addressed = [transfer for transfer in unfinished if transfer.destination == command.warehouse]
        # Units can arrive at the wrong warehouse. If every transfer is complete, they are extra units of the first.
        candidates = addressed or unfinished or transfers[:1]
        if len(candidates) == 1:
            return candidates[0]
        if candidates and all(transfer.outstanding for transfer in candidates):
            raise CommandRefused(
                f"several transfers of {command.sku} have this ID; receive the units at their destination, then "
                f"transfer them to {command.warehouse}",
                field="delivery",
            )
        return None  # there is no transfer, or there are several and the units may be those of a cancelled one

    def _departures(self, commands: Sequence[StockCommand]) -> dict[str, datetime]:
        """Return the streams that the commands can change, each with the time at which its first transfer left."""
        times = dict[str, datetime]()
        for command in commands:
            for transfer in self._transfers[command.sku]:
                left_at = transfer.first.at
                for warehouse in (command.warehouse, transfer.destination, transfer.first.origin):
                    stream = command.stream(warehouse)
                    times[stream] = min(left_at, times.get(stream, left_at))
        return times

    def _replay(self, departures: Mapping[str, datetime]) -> None:
        """Apply the bookings since these times. Earlier receipts under the ID were a supplier's."""
        self._versions.update(self._store.versions_before(departures))
        bookings = self._store.bookings(self._versions)
        unannounced = [(stream, self._delivery) for stream in departures if stream not in self.announcements]
        # The store has only the total of all receipts. Subtracting the replayed ones leaves the earlier ones.
        self._received_earlier.update(self._store.received(unannounced))
        for stream, version, event in bookings:
            self._versions[stream] = version
            self.apply(stream, event)
            if isinstance(event, StockReceived):
                self._received_earlier[stream, event.delivery] -= event.quantity


def _warehouse_and_decoded_sku(stream: str) -> tuple[str, str]:
    warehouse, sku = warehouse_and_sku(stream)
    return warehouse, decode_id(sku)
