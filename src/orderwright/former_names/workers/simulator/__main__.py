"""Alias of `python -m orderwright.infrastructure.simulator`."""

import sys

from orderwright.infrastructure.simulator.__main__ import main

if __name__ == "__main__":
    sys.exit(main())
