"""Suites for a CRDT that is written as a plain class: `state_crdt` and `op_crdt`.

The definitions are those of Shapiro, Preguiça, Baquero and Zawirski, *Conflict-free replicated data
types*, SSS 2011.

- `data_type.py` turns the user's functions into pure functions on saved replicas.
- `probe.py` finds out how those functions are to be called, and reports wrong arguments.
- `replicas.py` has the nodes that update replicas and exchange states or operations.
- `laws.py` has the properties, `equations.py` their algebra, and `suite.py` the two entry points.
- `strategy.py` is the search. It proves the laws for short executions with `closure.py`, and looks
  for violations in long ones with `sample.py`.
- The sample plans `executions.py`, runs them with `execution_runs.py` or `live_run.py`, as
  `sampler.py` decides, and passes a failure through `shrinking.py` and `counterexamples.py`.
"""
