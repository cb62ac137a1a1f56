"""Runs checked nodes on real sockets, clocks and disks. Start with `spawn.py`."""
