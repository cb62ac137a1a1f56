"""Writes the files that a run has changed in its overlay to the real disk."""

from __future__ import annotations

import shutil
import stat
from pathlib import Path

from happysim.programs.shims.files.overlay import Overlay, read_file, status_of, write_file


def changed_paths(overlay: Overlay) -> list[str]:
    """Return the paths that `overlay` hides, without those of files that have come and gone."""
    return [path for path in sorted(overlay.owned) if overlay.status(path) or status_of(path)]


def keep_file(copy: Path, real: Path) -> None:
    """Make the file or folder `real` like its `copy`, which may be absent. No link is followed."""
    wanted = status_of(str(copy))
    found = status_of(str(real))
    if wanted and found and stat.S_ISDIR(wanted.st_mode) and stat.S_ISDIR(found.st_mode):
        for name in {entry.name for folder in (copy, real) for entry in folder.iterdir()}:
            keep_file(copy / name, real / name)
        return
    is_file = wanted is not None and stat.S_ISREG(wanted.st_mode)
    data = read_file(str(copy)) if is_file else b""
    is_alike = is_file and wanted and found and wanted.st_mode == found.st_mode
    if is_alike and data == read_file(str(real)):
        return
    if found and stat.S_ISDIR(found.st_mode):
        shutil.rmtree(real)
    elif found:
        real.unlink()
    if wanted is None:
        return
    if is_file:
        write_file(str(real), data, stat.S_IMODE(wanted.st_mode))
    elif stat.S_ISLNK(wanted.st_mode):
        real.symlink_to(copy.readlink())
    else:
        real.mkdir()
        keep_file(copy, real)
