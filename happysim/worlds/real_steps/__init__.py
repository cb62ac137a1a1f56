"""The second witness of handlers that wait: repeats a check's local steps on real coroutines.

An `async def` handler is compiled to a resumable function, which may differ from Python. So some of
the steps that a check computes, and all steps of a counterexample, are taken again by the
coroutines that the user's module defines. If one differs, there is no verdict. This is translation
validation by testing. Both sides share the host and most of the scheduler, so it checks neither.

`step_log.py` selects the steps, `replay.py` takes them on a `LiveNode`, and `differences.py`
compares the outcomes, except those of `exemptions.py`.
"""
