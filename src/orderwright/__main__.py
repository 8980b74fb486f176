"""Run the CLI as `python -m orderwright`, which works without the console script."""

from orderwright.entrypoints.cli import main

if __name__ == "__main__":
    main()
