"""A corpus of invalid and unusual order submissions with their expected outcomes, shared by all intake tests."""

from tests.kit.corpus.business import BUSINESS
from tests.kit.corpus.case import VALID_ORDER, Case, document, encoded, with_field
from tests.kit.corpus.keys import KEYS
from tests.kit.corpus.numbers import NUMBERS
from tests.kit.corpus.structure import STRUCTURE
from tests.kit.corpus.texts import TEXTS

CASES: list[Case] = [*STRUCTURE, *NUMBERS, *TEXTS, *KEYS, *BUSINESS]
ACCEPTED = [case for case in CASES if case.field is None]
REFUSED = [case for case in CASES if case.field is not None]

__all__ = ["ACCEPTED", "CASES", "REFUSED", "VALID_ORDER", "Case", "document", "encoded", "with_field"]
