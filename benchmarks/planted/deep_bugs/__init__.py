"""Protocols with deep bugs, for comparing search strategies.

Each module has one protocol, written in a style of its own. Every scenario starts from the initial
state and has no bounds. `BUGS[name]` is a property that a bug violates, and `CORRECT[name]` is the
same property and scenario without the bug. tests/quality/test_deep_bugs.py replays a
counterexample for each bug. The correct variants are not proved, because most have infinitely
many states.
"""

from benchmarks.planted.deep_bugs import (
    abd,
    chain,
    crdt,
    e3pc,
    fencing,
    kafka,
    mirrors,
    mongo,
    raft,
    shards,
    vr,
    zab,
)
from happysim import Property

BUGS: dict[str, Property] = {}
CORRECT: dict[str, Property] = {}

for _module in (raft, vr, zab, kafka, mongo, abd, chain, e3pc, shards, fencing, crdt, mirrors):
    for _bug, _property in _module.BUGS.items():
        _name = f"{_module.__name__.rpartition('.')[2]}.{_bug}"
        BUGS[_name], CORRECT[_name] = _property, _module.CORRECT
