"""A fixture that runs every test of a module on both kernels. A folder's conftest imports it."""

from __future__ import annotations

from collections.abc import Iterator
from importlib.util import find_spec

import pytest

from happysim.kernel.switch import VARIABLE

NATIVE_IS_BUILT = find_spec("happysim.kernel._native") is not None

needs_native = pytest.mark.skipif(not NATIVE_IS_BUILT, reason="the native kernel is not built")


def _selected(request: pytest.FixtureRequest) -> Iterator[str]:
    """Select each kernel in turn, and yield its name."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, request.param)
        yield request.param


def kernel_fixture(reference: object) -> object:
    """Return the fixture `kernel`, with `reference` as the parameter of the reference kernel."""
    kernels = [reference, pytest.param("native", marks=needs_native)]
    return pytest.fixture(_selected, name="kernel", scope="module", autouse=True, params=kernels)


kernel = kernel_fixture("reference")

# Marks a test in such a folder that does not depend on the kernel, or compares both itself.
one_kernel = pytest.mark.parametrize(
    "kernel", ["native" if NATIVE_IS_BUILT else "reference"], indirect=True, scope="module"
)
