"""Custom steps: the shop's own calls and waits, which must finish before a fixed point of the pipeline."""
