"""Proofs for any number of retries: the search over sets of states, in a second lowering of calls.

`model/waiting/retries/` has that lowering, and why it has every real run. No run is taken from it,
because it also has others.

- `lowering.py` gives it to a prover, and chooses the naming of calls and the crowds.
- `lowered_graph.py` has its steps, and `lowered_extent.py` compares it with real runs.
- `differences.py` says which properties and scenarios could tell the two lowerings apart.
"""
