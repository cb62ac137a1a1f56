"""The error of spawned nodes."""

from happysim.errors import HappysimError


class SpawnError(HappysimError):
    """A spawned node cannot run, for example because its port is taken or a file is damaged."""
