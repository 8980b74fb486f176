"""The definitions, events and state of the custom steps of one order. `process.custom_steps` has their rules."""
