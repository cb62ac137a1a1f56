"""Specifications: scenarios, properties, verdicts and the `Policy` interface.

`linearizability/`, `consistency/` and `transactions/` check histories against consistency models.
`declarations/` finds the properties of a module, `memoization/` caches their results, and
`assertions/` explains their failed assertions. `determinism/` rejects verdicts that depend on state
outside the scenario, and `coverage/` measures what a search has exercised.
"""
