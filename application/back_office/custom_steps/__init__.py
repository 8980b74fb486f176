"""The shop's own steps: their public definition, the order that they receive, and their commands and queries."""
