"""Another name of happysim: at run time, it and its modules are those of happysim."""

import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from happysim import *  # noqa: F403 - that is what an alias is for
    from happysim import __all__ as __all__
else:
    import happysim

    # `happysim/_alias.py` resolves the modules below this name.
    sys.modules[__name__] = happysim
