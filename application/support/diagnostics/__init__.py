"""Observe and test a running process: logs, trace context, health probes, fail points and schema defects."""
