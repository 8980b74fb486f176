"""Fold recorded event logs, and save the order's jobs, balance and needs-attention items after every event.

    python fold.py OUTPUT LOGS

This script runs with the `orderwright` package of either side, so it imports no other module of this folder.
Each line of the output belongs to the same line of the input. It has one snapshot per event, which maps a subject, such
as `job notify`, to its entries by key, and each entry to its fields.
"""

import gzip
import re
import sys
from collections import defaultdict
from datetime import datetime
from importlib import import_module
from pathlib import Path
from zoneinfo import ZoneInfo

import msgspec

import orderwright
from orderwright.domain.process import Policy, extend, react
from orderwright.infrastructure.serialization import codec

RENAMED_IN_BALANCE = {"unsent": "gateway_refunds_payable"}
"""The current name of each member of `Balance` that an earlier commit names differently."""


def find_definition(name):
    """Import a function or class of the domain or the application by name. Its module differs between commits."""
    package = Path(orderwright.__file__).parent
    files = [path for layer in ("domain", "application") for path in (package / layer).rglob("*.py")]
    definition = re.compile(rf"\n(def|class) {name}\b".encode())
    found = [path for path in files if definition.search(path.read_bytes())]
    if len(found) != 1:
        sys.exit(f"The comparison needs exactly one definition of {name}, but {package} has {len(found)}.")
    module = ".".join(found[0].relative_to(package.parent).with_suffix("").parts)
    return getattr(import_module(module), name)


RecordedEvent = find_definition("RecordedEvent")
balance = find_definition("balance")
empty_view = find_definition("empty_view")
order_items = find_definition("order_items")
with_current_dismissals = find_definition("with_current_dismissals")
with_originals = find_definition("with_originals")


def main(output_path, logs_path):
    # The read model stores the parts of each `Text`, so `replay --verify` fails if only they change.
    encode = msgspec.json.Encoder(enc_hook=lambda text: text.parts, order="sorted").encode
    with gzip.open(logs_path) as logs, gzip.open(output_path, "wb", compresslevel=1) as output:
        for line in logs:
            output.write(encode(list(_fold(msgspec.json.decode(line)))) + b"\n")


def _fold(log):
    policy = _policy(log["policy"])
    views = {row["order"]: empty_view(row["order"]) for row in log["events"]}
    last_rows = {row["order"]: row for row in log["events"]}
    histories = defaultdict(list)
    for row in log["events"]:
        order_id = row["order"]
        recorded = _recorded_event(row)
        histories[order_id].append(recorded)
        view = extend(views[order_id], recorded.stream, [recorded.event])
        views[order_id] = view
        yield _snapshot(
            jobs=_jobs(view, policy),
            balance=_balance(view),
            items=_items(view, views, histories[order_id], is_last=row is last_rows[order_id]),
        )


def _snapshot(**generators):
    snapshot = defaultdict(dict)
    for name, entries in generators.items():
        try:
            for subject, key, fields in entries:
                snapshot[subject][key] = fields
        except Exception as error:  # noqa: BLE001 - the state can be incomplete between the events of one append
            snapshot["exception"][name] = {"type": type(error).__name__}
    return snapshot


def _jobs(view, policy):
    for job in sorted(react(view, policy), key=lambda job: str(job.due)):
        yield f"job {job.key.step}", str(job.key), {"due": job.due, "dependency": job.dependency}


def _balance(view):
    if view.order.placed is None:
        return
    totals = balance(view)
    properties = [name for name, member in vars(type(totals)).items() if isinstance(member, property)]
    names = (*totals.__struct_fields__, *properties)
    yield "balance", view.order_id, {RENAMED_IN_BALANCE.get(name, name): getattr(totals, name) for name in names}


def _items(view, views, history, *, is_last):
    view = with_originals(view, views.__getitem__)
    if is_last:  # finding the ended dismissals replays the history, which is too slow to repeat after every event
        view = with_current_dismissals(view, history)
    for item in order_items(view):
        family = re.split(r"[^a-z_-]", item.key)[0].rstrip("-")
        yield f"item {item.kind} ({family})", item.key, {**msgspec.structs.asdict(item), "command": item.command}


def _policy(values):
    zone = ZoneInfo(values.pop("zone"))
    fields = [field for field in msgspec.structs.fields(Policy) if field.name in values]
    return Policy(zone=zone, **{field.name: msgspec.convert(values[field.name], field.type) for field in fields})


def _recorded_event(row):
    return RecordedEvent(
        position=row["position"],
        stream=row["stream"],
        version=row["version"],
        event=codec.decode(row["type"], row["schema"], row["data"]),
        meta=codec.decode_meta(row["meta"]),
        recorded_at=datetime.fromisoformat(row["recorded_at"]),
    )


if __name__ == "__main__":
    main(*sys.argv[1:])
