"""The printed form of a command's result."""

from orderwright.application.pipeline.commands.result import CommandResult, Effect, Status


def test_a_printed_result_shows_only_its_filled_fields():
    result = CommandResult(status=Status.APPLIED, effect=Effect(parcel=1, revision=0), events=("HandedOver",))
    assert str(result) == (
        "CommandResult(status=<Status.APPLIED: 'applied'>, effect=Effect(parcel=1, revision=0), events=('HandedOver',))"
    )
    assert repr(CommandResult(status=Status.DUPLICATE)) == "CommandResult(status=<Status.DUPLICATE: 'duplicate'>)"
