"""Untimed model checking. `check` is the entry point, and each search strategy has its own module.

`exhaustive` drives a kernel, `property_checker` evaluates properties, `shrinking/` minimizes
counterexamples, and `liveness/` finds fair cycles.
"""
