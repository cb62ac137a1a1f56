from happysim.faults import *  # noqa: F403 - that is what an alias is for
