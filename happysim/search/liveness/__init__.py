"""Liveness checking under fairness, and monitors, in untimed searches.

`policies.py` is the entry point. `space.py` defines the product of a world and a property,
`labels.py` the fairness obligations, and `graph.py` finds fair cycles.
"""
