"""Publicly reported safety bugs of distributed systems, for comparing search strategies.

Each module has one protocol, and names the report of its bugs. The modules `adopted_*` are written
as adopted objects, `one_node_*` as actions of a single node, and the rest as plain nodes. They were
written without running a search on their bugs. Every scenario starts from the initial state.

`BUGS[name]` is a property that a bug violates, and `CORRECT[name]` is the same property and
scenario without the bug. tests/quality/test_public_bugs.py replays a counterexample for each bug.
The correct variants are not proved, because most have infinitely many states.
"""

from importlib import import_module
from pkgutil import iter_modules

from happysim import Property

BUGS: dict[str, Property] = {}
CORRECT: dict[str, Property] = {}

for _, _protocol, _ in iter_modules(__path__):
    _module = import_module(f"{__name__}.{_protocol}")
    for _bug, _property in _module.BUGS.items():
        _name = f"{_protocol}.{_bug}"
        BUGS[_name], CORRECT[_name] = _property, _module.CORRECT
