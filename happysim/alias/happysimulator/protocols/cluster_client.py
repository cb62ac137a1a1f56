"""For type checkers only: at run time this name is `happysim.protocols.cluster_client` itself."""

from happysim.protocols.cluster_client import *  # noqa: F403 - that is what an alias is for
