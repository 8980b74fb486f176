"""`python -m orderwright` is `orderwright`, also where the console script is not installed."""

from orderwright.entrypoints.cli import main

if __name__ == "__main__":
    main()
