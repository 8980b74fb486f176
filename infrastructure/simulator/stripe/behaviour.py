"""What can be told to the stand-in while it runs."""

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

Fault = Literal["none", "too_many", "lock_timeout", "error_before", "error_after", "lose_answer"]
DAY_S = 86_400.0


class Behaviour(BaseModel):
    """`fault` befalls every POST until it is changed; `share`: only so large a part of them, by chance.

    It is put off, because there are too many or another call has the object; or it fails with 500 before or after it has acted, which is
    then repeated for its key; or it is done and not answered. For `slow_s` a POST runs before it acts, for `late_s` after that, and another
    one with its key hears 409.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    ahead_s: Annotated[float, Field(ge=0, description="the stand-in's clock is so far ahead")] = 0.0
    fault: Fault = "none"
    slow_s: Annotated[float, Field(ge=0, le=60)] = 0.0
    late_s: Annotated[float, Field(ge=0, le=60)] = 0.0
    share: Annotated[float, Field(ge=0, le=1)] = 1.0
    multicapture: Annotated[bool, Field(description="the account may capture several times")] = False
    hold_s: Annotated[float, Field(ge=0, description="life of an authorization")] = 7 * DAY_S
    bank_s: Annotated[float, Field(ge=0, description="time of a bank debit, and of a slow or a failing refund")] = (
        3 * DAY_S
    )
