"""Work that one process has to itself, and how a role shares out such work among its processes."""
