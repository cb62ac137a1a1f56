"""happysim: deterministic model checking and fault injection for protocols in ordinary Python.

`__init__.pyi` lists the public names. Each is imported when it is first used.
"""

import sys

from happysim._lazy import PublicNames

__version__ = "0.2.0.dev0"

sys.modules[__name__].__class__ = PublicNames
