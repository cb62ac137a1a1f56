"""What pyproject.toml cannot say: the tag of the wheel, which depends on the interpreter."""

import sys
import sysconfig

from setuptools import setup

# Under PYTHONDONTWRITEBYTECODE, setuptools warns that it skips bytecode, which no wheel has anyway.
sys.dont_write_bytecode = False

# The native library uses the stable ABI of 3.11 (see its Cargo.toml), so one wheel serves every
# later Python. One without the global lock has no such ABI, and setuptools refuses the tag there.
is_stable = not sysconfig.get_config_var("Py_GIL_DISABLED")
setup(options={"bdist_wheel": {"py_limited_api": "cp311"}} if is_stable else {})
