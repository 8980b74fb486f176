"""Tests of promise dates."""
