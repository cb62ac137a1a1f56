"""What pyproject.toml cannot say: the wheel's copy of the manual, and the wheel's tag."""

import runpy
import shutil
import sys
import sysconfig
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

ROOT = Path(__file__).resolve().parent


class BuildWithManual(build_py):
    """Also copies the pages and examples that `happysim guide` prints into the package."""

    def run(self) -> None:
        super().run()
        if self.editable_mode:  # It reads them from the repository.
            return
        manual = runpy.run_path(str(ROOT / "happysim" / "front" / "manual.py"))
        copies = Path(self.build_lib, "happysim", manual["COPIES"])
        if copies.exists():  # An earlier build may have left a page that is gone.
            shutil.rmtree(copies)
        for file in manual["manual_files"](ROOT):
            (copies / file.path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(ROOT / file.path, copies / file.path)


# Under PYTHONDONTWRITEBYTECODE, setuptools warns that it skips bytecode, which no wheel has anyway.
sys.dont_write_bytecode = False

# The native library uses the stable ABI of 3.11 (see its Cargo.toml). A wheel that 3.15 has built
# still needs 3.15, because earlier versions do not look for the file name that its library gets.
# A Python without the global lock has no stable ABI, and setuptools rejects the tag there.
oldest = "cp315" if sys.version_info >= (3, 15) else "cp311"
is_stable = not sysconfig.get_config_var("Py_GIL_DISABLED")
setup(
    cmdclass={"build_py": BuildWithManual},
    options={"bdist_wheel": {"py_limited_api": oldest}} if is_stable else {},
)
