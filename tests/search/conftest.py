"""Every test here runs on both kernels, but `make test` runs most only on the native one."""

import pytest

from tests.support.kernels import NATIVE_IS_BUILT, kernel

__all__ = ["kernel"]

# The others mostly test code above the kernel, and tests/kernel compares the kernels directly.
_ON_BOTH = {"test_check.py", "test_graph.py", "test_limits.py", "test_policies.py"}


def pytest_itemcollected(item: pytest.Item) -> None:
    is_reference = hasattr(item, "callspec") and item.callspec.params.get("kernel") == "reference"
    if is_reference and NATIVE_IS_BUILT and item.path.name not in _ON_BOTH:
        item.add_marker(pytest.mark.slow)
