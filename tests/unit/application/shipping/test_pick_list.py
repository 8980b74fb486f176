"""The lines of a pick list keep the form that shops' packing slips rely on."""

from orderwright.application.shipping.pick_list import PickBundle, PickItem


def test_a_packing_slip_prints_the_lines_as_plain_tuples():
    lines = [PickItem(1, "cup", "Cup", 2), PickBundle(2, "set", "Set", 1, [1])]
    assert list(map(str, lines)) == ["(1, 'cup', 'Cup', 2)", "(2, 'set', 'Set', 1, [1])"]
