"""numpy: `save` and `load` work on the virtual disk."""

from __future__ import annotations

from typing import Any

from happysim.programs.library import Library
from happysim.programs.shims.files.file_objects import LIKE_REAL
from happysim.programs.shims.time_and_random import ProgramSandbox


def _is_real_file(sandbox: ProgramSandbox, real: Any, file: Any) -> bool:
    """Deny that a virtual `file` is real, so that numpy calls its methods instead of libc."""
    return type(file) not in LIKE_REAL.values() and bool(real(file))


DECLARED = [
    Library(
        "numpy",
        is_framework=True,
        may_hold_generators=False,
        lazy_shims={
            "numpy.lib.format:isfileobj": _is_real_file,
            "numpy.lib._format_impl:isfileobj": _is_real_file,  # since numpy 2.3
        },
    )
]
