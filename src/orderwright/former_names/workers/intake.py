"""`from workers.intake import Accepted` and the other outcomes, now `from orderwright import Accepted`."""

from orderwright.application.intake.accept import *
