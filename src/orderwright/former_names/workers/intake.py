"""Former import path of `Accepted` and the other submission outcomes. New code should import from `orderwright`."""

from orderwright.application.intake.accept import *
