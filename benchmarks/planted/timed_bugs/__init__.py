"""Publicly reported bugs of leases, locks and elections whose fixes are safe only thanks to time.

Each module has one bug, cites its report, and argues that the fix is safe under the module's
`Timing`. The models are reduced, and share no code with the systems. They were written without
running a search on their bugs. Every scenario starts from the initial state, and has no bounds.

`BUGS[name]` is a property that a bug violates, and `CORRECT[name]` is the same property and
scenario with the fix. `WITNESSES[name](prop, seed)` simulates either of them with scripted faults.
These expose the bug if the seed's timers suit them. tests/quality/test_timed_bugs.py checks such a
run against the `Timing`.
"""

from collections.abc import Callable

from benchmarks.planted.timed_bugs import (
    cockroach,
    consul,
    etcd,
    kubernetes,
    raft_rs,
    redisson,
    shedlock,
    tikv,
)
from happysim import Property, Simulation

BUGS: dict[str, Property] = {}
CORRECT: dict[str, Property] = {}
WITNESSES: dict[str, Callable[[Property, int], Simulation]] = {}
STYLES: dict[str, str] = {}

for _style, _modules in {
    "timers": (kubernetes, raft_rs, etcd),
    "clocks": (cockroach, shedlock, tikv),
    "connected": (consul, redisson),
}.items():
    for _module in _modules:
        _name = f"{_module.__name__.rpartition('.')[2]}.{_module.BUG}"
        BUGS[_name] = _module.CORRECT.over(_module.cluster, buggy=True)
        CORRECT[_name], WITNESSES[_name], STYLES[_name] = _module.CORRECT, _module.witness, _style
