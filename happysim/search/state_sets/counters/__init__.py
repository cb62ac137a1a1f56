"""Proofs for all values of the counters, and for any readings of the clocks.

Suppose that a run violates a property. Fix an integer T, and keep of each higher counter only
whether it is LOW, AT or HIGH relative to T. This is data type reduction with case splitting
(McMillan 1999), for a type with an order. Handlers run on such values as they are written, and fork
wherever the sides do not decide a comparison; see `model/counters/`.

Why no run is lost: for any T, replace each counter of a real run by its side. One fork gives each
real result. The search has more runs than that, so a failed check is only an alarm.

Two values on one side may differ. So wherever the engine takes equal states for one, there is a
rule. A step property is also checked on each pair of equal states. A timer with such data stays
pending, and a message with it repeats. Anything that has no rule is declined.

- `lowering.py` gives it to a prover, and chooses what to try after an alarm.
- `seeds.py` finds the fields in which counters begin.
- `nodes.py` runs handlers on them, and `graph.py` has the steps.
- `code_guard.py` declines code that could tell an unknown value from an integer.
- `chains.py` checks a property for every T at once.
- `extent.py` compares a proof with real runs.
"""
