"""What goes wrong with nodes that really run."""

from happysim.errors import HappysimError


class SpawnError(HappysimError):
    """A node cannot run: its address is taken, its file is damaged, a value cannot be written."""
