"""Gives the random searches of a suite fewer runs."""

from dataclasses import replace

from happysim.spec.suite import Suite
from properties.support.sizes import sized


def fewer_runs(suite: Suite, divisor: int) -> Suite:
    """Return `divide_runs(suite, divisor)` if HAPPYSIM_SAMPLES=small, or else `suite` as it is."""
    return divide_runs(suite, sized(divisor, 1))


def divide_runs(suite: Suite, divisor: int) -> Suite:
    """Divide the runs of each sampled scenario of `suite` by `divisor`.

    A search for dead states gets fewer states, and fewer of its planned runs.

    It changes and returns `suite`, whose scenarios must be its own, as those of `suites` are.
    """
    for function in {each.scenario.function for each in suite}:
        bounds = function.happysim_bounds
        if runs := getattr(bounds.by, "runs", None):
            fewer = replace(bounds.by, runs=max(1, runs // divisor))
            function.happysim_bounds = replace(bounds, by=fewer)
        elif bounds.unknown_passes and bounds.max_worlds and bounds.within is None:
            if planned := getattr(bounds.by, "planned", None):
                fewer = replace(planned, runs=max(1, planned.runs // divisor))
                bounds = replace(bounds, by=replace(bounds.by, planned=fewer))
            function.happysim_bounds = replace(bounds, max_worlds=bounds.max_worlds // divisor)
    return suite
