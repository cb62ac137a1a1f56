"""Distributes simulations (`runs.py`) and breadth-first search (`search.py`) over workers.

Both use a `concurrent.futures.Executor` or Dask, and give the same results as one process.
"""
