"""What a person does about dead letters: look, retry, edit, discard, restore, conclude. The CLI and a console use the same code.

review.py     one decision about one or many letters, in one transaction with its events
runs.py       what a decision about a run writes
messages.py   what a decision about a message writes, and what reading it again would say
foresee.py    what a retry would do, without doing it
filters.py    the language in which letters are chosen
redrive.py    the same decision for all that match, at a rate, until it is stopped
"""

from orderwright.application.dead_letters.decision import Outcome
from orderwright.application.dead_letters.dry_run import DryRunResult
from orderwright.application.dead_letters.filters import parse_filter
from orderwright.application.dead_letters.manager import DeadLetterManager
from orderwright.application.dead_letters.redrive import Redrive, Tally

__all__ = ["DeadLetterManager", "DryRunResult", "Outcome", "Redrive", "Tally", "parse_filter"]
