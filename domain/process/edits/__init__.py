"""Rules and steps for order edits: what an edit costs, its second payment, and its effect on goods."""
