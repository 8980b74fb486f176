"""Alias of `python -m orderwright.infrastructure.simulator.stripe`."""

import sys

from orderwright.infrastructure.simulator.stripe.__main__ import main

if __name__ == "__main__":
    sys.exit(main())
