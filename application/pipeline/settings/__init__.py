"""Configuration: startup settings, and live settings that operators can change without a restart."""
