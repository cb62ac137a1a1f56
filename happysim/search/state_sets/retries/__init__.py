"""Proofs for any number of retries: the search over sets of states, in a second lowering of calls.

`model/waiting/retries/` has that lowering, and why it has every real run. No run is taken from it,
because it also has others.

- `retrying_prover.py` lets it take turns with the search of the real lowering.
- `ladder.py` chooses the naming of calls, and starts again when it has learned of a crowd.
- `lowered_prover.py` is one such search, `lowered_graph.py` has its steps, and `lowered_extent.py`
  compares it with real runs.
- `differences.py` says which properties and scenarios could tell the two lowerings apart.
"""
