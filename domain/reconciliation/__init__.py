"""Compare recorded events with external payment and stock records."""
