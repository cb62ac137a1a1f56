"""Random runs: the walkers that make them, and the mix that the portfolio uses."""
