"""certifi, the bundle of root certificates that HTTP clients load."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _where(sandbox: ProgramSandbox, real: Any) -> str:
    """Return the path of the bundle without calling `certifi.where`.

    That function would register an exit handler in each run, because its cache is reset.
    """
    return str(Path(sys.modules["certifi"].__path__[0], "cacert.pem"))


DECLARED = [Library("certifi", shims={"certifi:where": _where, "certifi.core:where": _where})]
