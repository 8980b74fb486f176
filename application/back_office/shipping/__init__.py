"""Parcels in the warehouse: their commands, the pick list, shipping labels and packing slips."""
