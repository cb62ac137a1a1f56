"""Random runs: the classes that take their steps, and the mix that the portfolio uses."""
