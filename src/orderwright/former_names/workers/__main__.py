"""Alias of `python -m orderwright`."""

from orderwright.entrypoints.cli import main

if __name__ == "__main__":
    main()
