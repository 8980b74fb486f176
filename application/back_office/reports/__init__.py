"""Reports for a range of days, the figures of the shop's day, and the preview of rule changes."""
