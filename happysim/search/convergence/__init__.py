"""`converges` in searches: which states they continue, and the ends of their counterexamples."""
