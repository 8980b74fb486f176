"""Where the domain meets the store: a turn of one order, a batch of them, a person's command, and the work that follows from events."""
