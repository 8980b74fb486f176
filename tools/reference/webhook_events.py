"""Generate the reference of outgoing webhook events from their payload classes."""

from msgspec.structs import fields

from orderwright.application.back_office.outgoing_webhooks.event_types import EVENT_TYPES
from orderwright.application.back_office.outgoing_webhooks.events.base import Line, payload_type
from tools.reference.markdown import prose, table, type_name


def blocks() -> list[str]:
    payloads = {kind: payload_type(kind) for kind in EVENT_TYPES}
    rows = [
        (f"`{kind.name}`", f"[{cls.__name__}](#{cls.__name__.lower()})", kind.description)
        for kind, cls in payloads.items()
    ]
    result = ["## Event types", table(("Type", "Data", "Description"), rows), "## Data objects"]
    for cls in dict.fromkeys([*payloads.values(), Line]):
        columns = [(f"`{field.name}`", f"`{type_name(field.type).replace('None', 'null')}`") for field in fields(cls)]
        result += [f"### {cls.__name__}", table(("Field", "Type"), columns), prose(cls.__doc__)]
    return result
