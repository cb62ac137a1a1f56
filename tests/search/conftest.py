"""Every test here runs on both kernels, but `make test` runs most only on the native one.

They mostly test code above the kernel. A module that needs both in `make test` has its own fixture.
"""

from tests.support.kernels import NATIVE_IS_BUILT, kernel_fixture
from tests.support.tables import slow_case

kernel = kernel_fixture(slow_case("reference") if NATIVE_IS_BUILT else "reference")
