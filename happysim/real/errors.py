"""`SpawnError`, raised for failures of nodes that run on real sockets and disks."""

from happysim.errors import HappysimError


class SpawnError(HappysimError):
    """A spawned node cannot run, for example because its port is taken or a file is damaged."""
