"""The default strategy's search: breadth first, and interleaved with runs once it is not small.

`interleaving` has the turns, `passes` the breadth-first search with its reductions. `shares` says
how much work each kind of run gets, and `unknown` joins their verdicts. The
strategy itself is in `search/strategies/portfolio.py`.
"""
