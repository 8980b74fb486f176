"""The CLI, web server, Python client and demo, and the composition root that wires them up."""
