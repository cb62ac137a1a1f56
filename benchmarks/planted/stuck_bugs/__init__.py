"""Public availability bugs: after each, a cluster never recovers although its faults have ended.

The docstring of a buggy class cites its report. The models are reduced, and share no code with the
systems. Every scenario starts from the initial state, and has no bounds. `BUGS[name]` is a liveness
property that a bug violates, and `CORRECT[name]` is the same property and scenario without the bug.
tests/quality/test_stuck_bugs.py has a schedule for each bug. The correct variants are not proved,
because they have infinitely many states.
"""

from benchmarks.planted.stuck_bugs import foolscap, ibft, kafka, leases, quic, raft, vr, zookeeper
from happysim import Property

BUGS: dict[str, Property] = {}
CORRECT: dict[str, Property] = {}

for _module in (raft, leases, ibft, vr, zookeeper, kafka, quic, foolscap):
    for _bug, (_correct, _kind) in _module.BUGS.items():
        _name = f"{_module.__name__.rpartition('.')[2]}.{_bug}"
        BUGS[_name] = _correct.over(_correct.scenario.function, kind=_kind)
        CORRECT[_name] = _correct
