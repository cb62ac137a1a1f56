"""The parts of `kernel/reference.py`, which work on states packed into integers.

`packing` has the layout of a state, `steps` its successors, and `checks` the cached results of the
properties. `seen` adds symmetry reduction, and `depth_limit` the limit on the depth.
"""
