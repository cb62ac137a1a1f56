"""Specifications: scenarios, properties, verdicts and the `Policy` interface.

`linearizability/`, `contracts/` and `transactions/` check histories against consistency models.
"""
