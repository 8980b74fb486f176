"""Typer command classes that adjust the help and the error for an unknown command."""

from typing import Any

from typer.core import TyperCommand, TyperGroup

_RECORD_OUTCOME = "To record a parcel's outcome, use `orderwright orders parcel ORDER PARCEL {}`."
HINTS = {
    ("orders", "refund"): "To refund an order, use `orderwright payments refund ORDER`.",
    ("orders", "parcels"): "To list and ship parcels, use `orderwright parcels`.",
    **{("parcels", outcome): _RECORD_OUTCOME.format(outcome) for outcome in ("delivered", "lost", "returned")},
}
"""Advice for the subcommands that users expect in a group, but that belong to another one."""

Context = Any  # newer Typer releases bundle their own copy of Click


class Command(TyperCommand):
    """A command whose help shows no value type for flags."""

    def get_params(self, ctx: Context) -> list[Any]:
        return _hide_flag_types(super().get_params(ctx))


class Group(TyperGroup):
    """A group whose help shows no value type for flags, and which prints the `HINTS`."""

    def get_params(self, ctx: Context) -> list[Any]:
        return _hide_flag_types(super().get_params(ctx))

    def resolve_command(self, ctx: Context, args: list[str]) -> Any:  # noqa: ANN401 - see Context
        if (hint := HINTS.get((str(self.name), args[0]))) and not ctx.resilient_parsing:
            ctx.fail(f"No such command {args[0]!r}. {hint}")
        return super().resolve_command(ctx, args)


def _hide_flag_types(parameters: list[Any]) -> list[Any]:
    for parameter in parameters:
        if getattr(parameter, "is_flag", False):
            parameter.metavar = ""
    return parameters
