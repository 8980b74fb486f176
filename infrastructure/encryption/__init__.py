"""Seals personal data with a key for each person, and opens them for whoever may see them. A key that is destroyed takes all of it along."""
