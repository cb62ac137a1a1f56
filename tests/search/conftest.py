"""Every test here runs on both kernels, but `make test` runs some only on the native one."""

from pathlib import Path

import pytest

from tests.support.kernels import NATIVE_IS_BUILT, kernel

__all__ = ["kernel"]

# These mostly test code above the kernel, and tests/kernel compares the kernels directly.
_NATIVE_FIRST = {
    Path(__file__).parent / name
    for name in (
        "guided/test_runs.py",
        "guided/test_styles.py",
        "liveness/test_fairness.py",
        "liveness/test_monitors.py",
        "liveness/test_piled_messages.py",
        "liveness/test_timer_resets.py",
        "programs/test_complete_runs.py",
        "runs/test_lazy_walk.py",
        "test_causal.py",
        "test_coverage.py",
        "test_outside_bound.py",
        "strategies/test_portfolio.py",
        "shrinking/test_shrink.py",
        "timing/test_liveness.py",
        "timing/test_runs.py",
        "timing/test_strategy.py",
        "vacuity/test_ended_programs.py",
        "vacuity/test_ineffective_code.py",
        "vacuity/test_notes.py",
        "vacuity/test_triggers.py",
    )
}


def pytest_itemcollected(item: pytest.Item) -> None:
    is_listed = NATIVE_IS_BUILT and item.path in _NATIVE_FIRST
    if is_listed and item.callspec.params["kernel"] == "reference":
        item.add_marker(pytest.mark.slow)
