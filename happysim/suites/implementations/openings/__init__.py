"""The runs with which a general suite begins: those that an expert would try first.

`table.py` lists them, each as a few of the `steps.py`. Those act on the `cluster.py` of a run,
within `allowed_faults.py` and through the clients of a `service.py`. `cases.py` has the scenarios.
"""
