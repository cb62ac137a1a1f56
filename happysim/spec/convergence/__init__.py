"""`converges`: from every state, the live replicas can reach an agreement that lasts.

A state is checked by its *continuation*: the updates stop, each fault ends that can, and all else
goes on with prompt messages. It passes only if that run has reached an agreement. It fails only if
the run has reached a dead state, because another order of the timers may agree where this one does
not. Any other state is undecided.

`states.py` turns a world into a `Point`, `prompt_run.py` takes the steps from there, and
`agreement.py` judges them, with `closure.py`, `prompt_states.py` and `timed_evidence.py`.
`decision.py` asks it twice: for a pass with the steps that `repairs.py` lists, and for a failure
with all that `stopped_updates.py` leaves. The agreement that the repairs reach must last under
those too. `unfinished_writes.py` withholds a failure if a writer may have stopped too early.
`ending.py` shrinks a continuation that has failed.
"""
