"""Execute many order commands, such as the rows of a tracking file, with one transaction per `PART_SIZE` commands.

This follows the worker's optimistic path (`optimistic_stock`). The handler decides each command on stock that was just
read, without locks. One short transaction then locks the stock, validates the decisions and appends them. A checkout
that needs the same SKU thus waits only for that append. No cache outlives a transaction.

Every command has its own append request, with its own idempotency key and version checks. A command that is refused,
conflicts with another writer or does more to the stock than ship it runs alone afterwards, which gives it its own
result. The commands of one order keep their sequence.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import compress
from typing import NamedTuple

from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.commands.event_writer import wake_ups_for
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.result import CommandResult
from orderwright.application.pipeline.damaged_orders import DamagedOrder, naming_order
from orderwright.application.pipeline.engine.optimistic_stock import has_queue, rebase
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.order_views import History, read_each
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain.errors import CommandRefused, VersionConflict
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.stock import StockShipped

PART_SIZE = 100


class KeyedCommand(NamedTuple):
    command: OrderCommand
    key: str = ""


def execute_all(
    handler: CommandHandler, commands: Sequence[KeyedCommand], *, actor: str
) -> Iterator[CommandResult | CommandRefused]:
    """Yield each command's result or refusal, in sequence. After an error, later commands may be stored as well."""
    for part in batches(commands, PART_SIZE):
        results: dict[int, CommandResult] = {}
        while stored := _execute_together(handler, _next_of_each_order(part, results), actor):
            results |= stored
        for index, item in enumerate(part):
            yield results[index] if index in results else _execute_alone(handler, item, actor)


def _next_of_each_order(part: Sequence[KeyedCommand], done: Mapping[int, object]) -> dict[int, KeyedCommand]:
    first: dict[str, int] = {}
    for index, item in enumerate(part):
        if index not in done:
            first.setdefault(item.command.order_id, index)
    return {index: part[index] for index in first.values()}


def _execute_alone(handler: CommandHandler, item: KeyedCommand, actor: str) -> CommandResult | CommandRefused:
    try:
        with naming_order(item.command.order_id):
            return handler.execute(item.command, actor=actor, key=item.key)
    except CommandRefused as refusal:
        return refusal
    except DamagedOrder as error:
        return CommandRefused(str(error))
    except VersionConflict:
        return CommandRefused("other requests kept changing the same order or stock; try again")


def _execute_together(
    handler: CommandHandler, items: Mapping[int, KeyedCommand], actor: str
) -> dict[int, CommandResult]:
    """Return the results of the commands that were stored, by index. No two commands may share an order."""
    if not items:
        return {}
    store = handler.store
    order_ids = {index: encode_id(item.command.order_id) for index, item in items.items()}
    histories = read_each(store, order_ids.values(), History.of)
    loaded = {}
    streams: dict[int, set[str]] = {}
    for index, order_id in order_ids.items():
        history = histories[order_id]
        if isinstance(history, History) and history.view.order.placed:
            loaded[index] = history
            with suppress(CommandRefused):
                streams[index] = items[index].command.stock_streams(history.view)
    all_streams = set[str]().union(*streams.values())
    cache = StockCache(store.stock, store.now)
    cache.read(all_streams)

    results: dict[int, CommandResult] = {}
    requests = []
    books = []
    for index, own_streams in streams.items():
        command, key = items[index]
        book = cache.book(own_streams)
        view, events = loaded[index]
        decided = handler.decide_without_locks(command, view, events, book, actor=actor, key=key)
        if decided and all(isinstance(event, StockShipped) for stream, event in decided[1].events if stream in book):
            results[index], request = decided
            requests.append(request)
            books.append(book)
        else:
            book.roll_back(0)
    for book in reversed(books):
        book.roll_back(0)
    if not requests:
        return {}

    with store.transaction() as transaction:
        missed = cache.lock(transaction, all_streams, [request.lock for request in requests])
        locked = cache.book(all_streams)
        rebased = None if has_queue(locked, {row.stream for row in missed}) else rebase(requests, missed, locked)
        if rebased is None:
            return {}
        reach("before_command")
        is_stored = [result.outcome == "appended" for result in transaction.append(rebased)]
    handler.send_wakeups(wake_ups_for(list(compress(requests, is_stored))))
    return dict(compress(results.items(), is_stored))
