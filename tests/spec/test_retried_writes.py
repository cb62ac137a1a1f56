"""Looking for a retried write does not read the whole history again for each repeated call."""

from __future__ import annotations

from happysim.objects import Read, Register, Write
from happysim.spec.retried_writes import retried_write
from happysim.worlds.client_history.history import History


def test_the_work_for_repeated_reads_is_linear_in_the_history():
    applied = []

    class Counted(Register):
        def apply(self, state, operation):
            applied.append(operation)
            return super().apply(state, operation)

    count = 50
    history = History().invoke("c", Write(1)).complete("c", None)
    for _ in range(count):
        history = history.invoke("c", Read()).abandon("c")
    assert retried_write(history, Counted()) is None
    # In each of two states, a call is applied to find more states, and to see whether it writes.
    assert 0 < len(applied) <= 2 * 2 * (count + 1)
