"""What a counterexample needs: its faults, and the orders of its steps.

A run needs a fault, a timeout, a wait or an order of two steps, if each *nearest run* without it
passes, also when it is continued. So a need is a fact about one run, and not about every way to the
failure.

A nearest run makes that one change (`changes.py`), skips no step and loses no further message
(`pending.py`). It is continued by the rule in `spec/continuation_rule.py`. Only some nearest runs
are made (`searched.py`, `simulated.py`), and one that fails refutes the need.
"""
