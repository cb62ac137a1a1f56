"""Start with the command `happysim guide`, which shows how to write and check a model.

happysim is a deterministic model checker and fault injector for protocols in ordinary Python.
`happysim guide --list` lists the pages of its manual and its examples. For one name, ask for its
own help, as in `help(happysim.World.of)`.

`__init__.pyi` lists the public names. Each is imported when it is first used.
"""

import sys

from happysim import _command_start  # noqa: F401 - first, because the other imports take time
from happysim._alias import AliasModules
from happysim._lazy import MissingModules, PublicNames
from happysim.sandbox.other_tools import RealImports

__version__ = "0.12.0"

sys.modules[__name__].__class__ = PublicNames
# First, or a file of the package would be loaded a second time under the alias.
sys.meta_path[:0] = AliasModules(), RealImports()
sys.meta_path.append(MissingModules())
