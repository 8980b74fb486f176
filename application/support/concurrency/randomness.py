"""A random number generator that is separate from Python's global generator.

An application that uses Orderwright may seed the global generator to get a repeatable sequence. Orderwright's
background threads use this separate generator, so they do not change that sequence.
"""

from random import Random

default_rng = Random()
