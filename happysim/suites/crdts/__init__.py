"""Suites for a CRDT that is written as a plain class: `state_crdt` and `op_crdt`.

The definitions are those of Shapiro, Preguiça, Baquero and Zawirski, *Conflict-free replicated data
types*, SSS 2011.

- `data_type.py` turns the user's functions into pure functions on saved replicas.
- `probe.py` finds out how those functions are to be called, and reports wrong arguments.
- `replicas.py` has the nodes that update replicas and exchange states or operations.
- `laws.py` has the properties, and `suite.py` the two entry points.
"""
