"""The texts and names of lines that name a variation."""

from orderwright.domain.values import OrderLine
from orderwright.domain.variations import display_name, with_options, without_other_values


def test_new_options_replace_the_old_ones_and_keep_the_personalization():
    options = "Print: Fox; Size: L"
    text = without_other_values("Size: M; Print: Fox; Initials: AB", options)
    assert with_options(text, options) == "Size: L; Print: Fox; Initials: AB"


def test_a_name_gains_only_the_options_that_it_does_not_mention():
    line = OrderLine(number=1, sku="SHIRT", quantity=1, amount=0, name="Shirt - Fox", options="Print: Fox; Size: S")
    assert display_name(line) == "Shirt - Fox, Size: S"
