"""Random numbers that depend only on the seed, not on the process or on hash randomization."""

from hashlib import blake2b
from random import Random


def seeded_rng(seed: int, *names: object) -> Random:
    """Return an independent generator, so that draws in one component do not affect another."""
    return Random(draw_int(seed, *names))


def draw(seed: int, *subject: object) -> float:
    """Return a number in [0, 1) that is constant for a seed and subject."""
    return draw_int(seed, *subject) / 2**56


def draw_int(seed: int, *subject: object) -> int:
    text = "\0".join(map(str, (seed, *subject)))
    return int.from_bytes(blake2b(text.encode(), digest_size=7).digest(), "big")
