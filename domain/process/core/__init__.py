"""What every subject of order processing shares: the order view, events, jobs, settings and the step context."""
