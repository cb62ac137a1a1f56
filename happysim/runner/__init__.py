"""The runner: the order, budgets, jobs and interrupts of several searches.

The command, the pytest plugin and `check` collect properties and print results. All that lies
between is here; start with `runner.py`.
"""
