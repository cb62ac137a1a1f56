"""Gives the random searches of a suite fewer runs in the small sample."""

from dataclasses import replace

from happysim.spec.suite import Suite
from properties.support.sizes import sized


def fewer_runs(suite: Suite, divisor: int) -> Suite:
    """Divide the runs of each sampled scenario of `suite` by `divisor` if HAPPYSIM_SAMPLES=small.

    A search for dead states gets fewer states instead.

    It changes and returns `suite`, whose scenarios must be its own, as those of `suites` are.
    """
    for function in {each.scenario.function for each in suite}:
        bounds = function.happysim_bounds
        if runs := getattr(bounds.by, "runs", None):
            smaller = replace(bounds, by=replace(bounds.by, runs=max(1, runs // divisor)))
            function.happysim_bounds = sized(smaller, bounds)
        elif bounds.unknown_passes and bounds.max_worlds:
            smaller = replace(bounds, max_worlds=bounds.max_worlds // divisor)
            function.happysim_bounds = sized(smaller, bounds)
    return suite
