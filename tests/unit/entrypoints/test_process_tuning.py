"""Tests for the tuning of the garbage collector."""

import subprocess
import sys

SHOP_MODULE = """
import gc, weakref
from xml.dom import minidom
from orderwright.entrypoints.process_tuning import tune_gc

gc.disable()
document = weakref.ref(minidom.parseString("<prices><price/></prices>"))
tune_gc()
print(document())
"""


def test_garbage_from_the_import_of_a_shops_module_is_freed():
    assert subprocess.check_output([sys.executable, "-c", SHOP_MODULE], text=True, timeout=60) == "None\n"
