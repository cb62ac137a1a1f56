"""Specifications: scenarios, properties, verdicts and the `Policy` interface.

`linearizability/`, `consistency/` and `transactions/` check histories against consistency models.
`declarations/` finds the properties of a module, and `assertions/` explains their failed
assertions. `memoization/` caches their results, and `liveness/` has fairness and state
abstractions. `determinism/` rejects verdicts that depend on state outside the scenario, and
`coverage/` measures what a search has exercised.
"""
