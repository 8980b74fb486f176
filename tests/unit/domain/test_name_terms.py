"""Which search texts find which names."""

from unicodedata import normalize

import pytest

from orderwright.domain.name_terms import index_terms, search_terms, spellings


def finds(text: str, name: str) -> bool:
    return any(terms and terms <= index_terms(name) for spelling in spellings(text) for terms in search_terms(spelling))


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("Test Straße", "TEST STRASSE"),
        ("GROẞ", "gross"),
        ("Jürgen Müller", "JUERGEN MUELLER"),
        ("Manuel Müller-Bär", "Manuel Mueller-Baer"),
        ("Jürgen Goethe", "Juergen Göthe"),
        ("Søren Ågård", "Soeren Aagaard"),
        ("+49 (0)30 5550 1234", "030/55501234"),
        ("+33 6 39 98 12 34", "06.39.98.12.34"),
        ("Søndergård", "sondergard"),
        ("Łódź", "lodz"),
        ("Işık İl", "ISIK il"),  # noqa: RUF001
        ("Đặng Æther Þór", "dang aether thor"),
        ("Zoë Müller", normalize("NFD", "Zoë Müller")),
        ("김민수", normalize("NFD", "김민수")),
        ("Ｔｅｓｔ ﬁeld", "test field"),  # noqa: RUF001
        ("ΟΔΟΣ", "οδός"),
        ("Ёлка", "елка"),
        ("مُحَمَّد", "محمد"),
        ("Te\u00adst\u200e", "Test"),
        ("First-Second", "first second"),
        ("First\u2013Second", "firstsecond"),
        ("O\u2019Test", "o'test"),
        ("O\u00b4Test", "OTest"),
        ("O'Test", "o test"),
        ("Given Family", "Family, Given"),
        ("山田 太郎", "山田太郎"),
        ("太郎\u3000山田", "山田太郎"),
        ("ﾔﾏﾀﾞ", "ヤマダ"),
    ],
)
def test_spellings_of_a_name_find_each_other(one, other):
    assert finds(one, other)
    assert finds(other, one)


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("family", "Dr. Given Family"),
        ("second", "Given First-Second"),
        ("G. Family", "Given Family"),
        ("Family, G.-O.", "Given-Other Family"),
        ("G.O. Family", "G. O. Family"),
        ("x", "Given X"),
        ("030 55501234", "+49 30 55501234 (evenings)"),
        ("王", "王小明"),
        ("山田", "山田太郎"),
        ("太郎", "山田太郎"),
        ("민수", "김민수"),
        ("ใจดี", "สมชายใจดี"),
        ("test 李", "李Test"),
        ("राम", "राम कुमार"),
    ],
)
def test_a_part_of_a_name_finds_it(text, name):
    assert finds(text, name)


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("fam", "Family"),
        ("G.", "Given Family"),
        ("O'Family", "Given Family"),
        ("Studio 5", "Studio 6"),
        ("030 55501235", "030 55501234"),
        ("030", "030 55501234"),
        ("Other Family", "Given Family"),
        ("田山", "山田太郎"),
        ("राम", "रमा"),
        ("- ?", "- ?"),
        ("", ""),
    ],
)
def test_other_texts_do_not_find_a_name(text, name):
    assert not finds(text, name)
