"""What goes wrong with the workers of an executor."""

from happysim.errors import HappysimError


class ClusterError(HappysimError):
    """Workers cannot be reached, have other code than this process, or keep dying."""
