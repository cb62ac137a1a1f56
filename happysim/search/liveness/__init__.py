"""Checks liveness properties under fairness, and stateful properties (monitors), in a search.

`dispatch.py` is the entry point. `product_space.py` defines the product of a world and a property,
`labels.py` the fairness obligations, and `graph.py` finds fair cycles.
"""
