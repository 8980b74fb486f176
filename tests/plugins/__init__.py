"""The pytest plugins of this suite: tiers, seeds and retries."""
