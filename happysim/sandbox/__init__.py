"""The sandbox around user code, which keeps checks deterministic.

`intercept` patches clocks, randomness and I/O; `refusal` rejects those calls in handlers, and
`virtual` emulates them for programs and adopted objects. `determinism` and `hidden_state` detect
what interception cannot, and `watchdog` enforces time and memory limits. `debugger` suspends all
of it at a pdb prompt. `ownership` says which code is the user's, and `cpython` holds the reflection
helpers.
"""
