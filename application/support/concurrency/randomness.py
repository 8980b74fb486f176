"""A random number generator that is separate from Python's global generator.

An application that uses Orderwright may seed the global generator to get a repeatable sequence. Orderwright's
background threads use this separate generator, so they do not change that sequence.
"""

import os
from random import Random

default_rng = Random()
os.register_at_fork(after_in_child=default_rng.seed)  # or forked processes would all retry at the same moments
