"""The wheels are built and tested for each Python that the package claims."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# By Python version, the first release of cibuildwheel that builds for it without being asked to.
FIRST_CIBUILDWHEEL = {"3.15": (4, 2)}


def test_the_workflow_covers_each_claimed_python():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    claimed = re.findall(r"Python :: (3\.\d+)", "\n".join(project["project"]["classifiers"]))
    builds = [f"cp{version.replace('.', '')}-*" for version in claimed]
    assert project["tool"]["cibuildwheel"]["build"] == builds

    workflow = (ROOT / ".github/workflows/wheels.yml").read_text()
    (release,) = re.findall(r"cibuildwheel~=(\d+)\.(\d+)", workflow)
    assert tuple(map(int, release)) >= FIRST_CIBUILDWHEEL[claimed[-1]]
