"""Measure replays and the movements report. `python -m benchmarks.replay --help` describes the method."""
