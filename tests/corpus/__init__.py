"""A corpus of invalid and unusual order submissions with their expected outcomes, shared by all intake tests."""

from tests.corpus.business import BUSINESS
from tests.corpus.case import VALID_ORDER, Case, document, encoded, with_field
from tests.corpus.keys import KEYS
from tests.corpus.numbers import NUMBERS
from tests.corpus.structure import STRUCTURE
from tests.corpus.texts import TEXTS

CASES: list[Case] = [*STRUCTURE, *NUMBERS, *TEXTS, *KEYS, *BUSINESS]
ACCEPTED = [case for case in CASES if case.field is None]
REFUSED = [case for case in CASES if case.field is not None]

__all__ = ["ACCEPTED", "CASES", "REFUSED", "VALID_ORDER", "Case", "document", "encoded", "with_field"]
