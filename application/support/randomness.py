"""A private random number generator, so that background threads do not disturb the application's global seed."""

from random import Random

default_rng = Random()
