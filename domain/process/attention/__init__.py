"""Collect an order's needs-attention items from all subjects, and explain its holds."""
