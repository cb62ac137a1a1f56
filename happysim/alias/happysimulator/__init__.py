"""Another name of happysim: every public name of the one is a name of the other."""

import sys

from happysim import *  # noqa: F403 - that is what an alias is for
from happysim import __all__ as __all__
from happysim import faults, networks, objects

sys.modules.update(
    {f"{__name__}.{each.__name__.rpartition('.')[2]}": each for each in (faults, networks, objects)}
)
