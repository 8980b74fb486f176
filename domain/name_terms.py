"""Split a customer's name, company or phone number into search terms, regardless of case, accents and word order.

The index stores keyed hashes of these terms, so a search matches only complete terms. After a change to the terms of a
name, installations must run `orderwright customers index`.
"""

import re
from functools import lru_cache
from itertools import pairwise, product
from unicodedata import category, combining, normalize

_APOSTROPHES = "'`\u00b4\u02bb\u02bc\u2018\u2019"
_LETTERS = str.maketrans({"æ": "ae", "œ": "oe", "þ": "th"}) | str.maketrans("øł\u0131đðħŧŋə", "oliddhtne")
"""The letters that Unicode does not decompose."""
_UNSPACED = re.compile(
    "[\u0e00-\u109f\u1780-\u17ff\u3005\u3040-\u30ff\u3400-\u9fff\uac00-\ud7af\U00020000-\U0003ffff]+"
)
"""The scripts without spaces between words: Thai, Lao, Tibetan, Burmese, Khmer, Japanese, Chinese and Korean."""
_TWO_SPELLINGS = {"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa", "ae": "a", "oe": "o", "ue": "u", "aa": "a"}
"""The other spelling to search for. The index has `ü` as `u`."""
_HAS_TWO_SPELLINGS = re.compile(f"({'|'.join(_TWO_SPELLINGS)})")
_MAX_RESPELLED = 4  # each doubles the number of lookups
_PHONE_NUMBER = re.compile(r"[0-9](?:[\W_]{0,3}[0-9]){5,}")
_PHONE_DIGITS = 8  # the last ones, so that the country code and a leading zero make no difference


def index_terms(name: str) -> set[str]:
    """Return the terms that find a name. "O'Brien" has `o`, `brien` and `obrien`.

    A script without spaces has each character and each pair of neighbors. The last and the first character are also a
    pair, so that the surname can come first or last.
    """
    phone = _phone_terms(name)
    if phone and not any(map(str.isalpha, name)):
        return phone
    words, runs = _split(name)
    terms = {*words.replace("-", " ").split(), *words.replace("-", "").split()}
    if characters := "".join(runs):
        terms.update(characters, _pairs(characters + characters[0]))
    return terms | phone


def search_terms(text: str) -> tuple[set[str], set[str]]:
    """Return the terms with hyphenated words split, and with them joined. A name must have all terms of either set.

    Initials are left out, unless the text has nothing else. For a phone number, the first set has its last digits.
    """
    words, runs = _split(text)
    words = " ".join(word for word in words.split() if not _is_initial(word)) or words
    pairs = {term for run in runs for term in _pairs(run) or [run]}
    phone = set() if any(map(str.isalpha, text)) else _phone_terms(text)
    return phone or pairs.union(words.replace("-", " ").split()), pairs.union(words.replace("-", "").split())


def spellings(text: str) -> list[str]:
    """Return the texts to search for, starting with this one: "Müller" and "Mueller" each give both spellings."""
    parts = _HAS_TWO_SPELLINGS.split(normalize("NFC", text).lower(), maxsplit=_MAX_RESPELLED)
    choices = [(part, _TWO_SPELLINGS[part]) if index % 2 else (part,) for index, part in enumerate(parts)]
    return ["".join(choice) for choice in product(*choices)]


def _is_initial(word: str) -> bool:
    """Return whether a folded word has only single letters, as in "K." and "K.-H."."""
    letters = word.replace("-", " ").split()
    return all(len(letter) == 1 and letter.isalpha() for letter in letters)


def _phone_terms(text: str) -> set[str]:
    numbers = _PHONE_NUMBER.findall(normalize("NFKC", text))
    return {"#" + "".join(filter(str.isdigit, number))[-_PHONE_DIGITS:] for number in numbers}


def _split(text: str) -> tuple[str, list[str]]:
    """Return the folded words of scripts with spaces, and the runs of the other scripts."""
    folded = normalize("NFC", "".join(map(_fold, text)))
    if folded.isascii():
        return folded, []
    return _UNSPACED.sub(" ", folded), _UNSPACED.findall(folded)


@lru_cache(maxsize=20_000)
def _fold(character: str) -> str:
    """Remove case and accents. An apostrophe or dash becomes a hyphen, and other punctuation a space."""
    if character in _APOSTROPHES or category(character) == "Pd":  # a dash
        return "-"
    folded = ""
    for part in normalize("NFKD", character).casefold():
        if not combining(part) and category(part) != "Cf":  # neither an accent nor an invisible format character
            folded += part if category(part)[0] in "LMN" else " "  # keeps letters, marks and numbers
    return folded.translate(_LETTERS)


def _pairs(characters: str) -> list[str]:
    return [first + second for first, second in pairwise(characters)]
