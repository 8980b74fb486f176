"""Performance benchmarks. `python -m benchmarks` prints the machine, the settings and the results.

Performance varies between machines and over time, so compare rows within one run, using the first as the baseline.
"""
