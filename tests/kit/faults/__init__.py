"""Fault injection for the processes, servers, networks, disks and clocks that the tests set up."""
