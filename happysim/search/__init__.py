"""Model checking. `check` is the entry point, and `strategies/` has a module for each strategy.

`explore` goes through `stages/`. `exhaustive/` drives a kernel, `property_checker` evaluates
properties, `shrinking/` minimizes counterexamples, and `liveness/` finds fair cycles. `timing/` and
`zones/` search under a `Timing`.
"""
