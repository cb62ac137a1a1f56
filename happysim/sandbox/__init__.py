"""The sandbox around user code, which keeps checks deterministic.

`intercept` patches clocks, randomness and I/O, and `patching` undoes that after a check.
 `rejecting_sandbox` rejects those calls in handlers,
and `virtual_system` emulates them for programs and adopted objects. `determinism` and
`hidden_state` detect the nondeterminism that interception misses, and `watchdog` enforces time and
memory limits. `debugger` suspends all of it at a pdb prompt. `ownership` says which code is the
user's, and `cpython` holds the reflection helpers.
"""
