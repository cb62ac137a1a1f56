"""Writes the files that a run has changed in its overlay to the real disk."""

from __future__ import annotations

import stat
from pathlib import Path

from happysim.programs.shims.files.overlay import Overlay, read_file, status_of, write_file


def changed_paths(overlay: Overlay) -> list[str]:
    """Return the paths that `overlay` hides, without those of files that have come and gone."""
    return [path for path in sorted(overlay.owned) if overlay.status(path) or status_of(path)]


def keep_file(copy: Path, real: Path) -> None:
    """Make the file or folder `real` like its `copy`, which may be absent. No link is followed."""
    wanted = _mode_of(copy)
    found = _mode_of(real)
    if stat.S_ISSOCK(found) or stat.S_ISFIFO(found):  # A run has only a placeholder for it.
        return
    if stat.S_ISDIR(wanted):
        if not stat.S_ISDIR(found):
            _remove(real)
            real.mkdir()
        for name in {*_open_folder(copy), *_open_folder(real)}:
            keep_file(copy / name, real / name)
        real.chmod(stat.S_IMODE(wanted))
    elif stat.S_ISREG(wanted):
        data = read_file(str(copy))
        if wanted != found or data != read_file(str(real)):
            _remove(real)
            write_file(str(real), data, stat.S_IMODE(wanted))
    else:
        _remove(real)
        if stat.S_ISLNK(wanted):
            real.symlink_to(copy.readlink())


def _mode_of(path: Path) -> int:
    """Return the type and the permissions of `path`, or 0 if it does not exist."""
    status = status_of(str(path))
    return 0 if status is None else status.st_mode


def _open_folder(folder: Path) -> list[str]:
    """Permit changes in `folder`, which a test may have forbidden, and return its entries."""
    folder.chmod(stat.S_IRWXU)
    return [entry.name for entry in folder.iterdir()]


def _remove(path: Path) -> None:
    if stat.S_ISDIR(_mode_of(path)):
        for name in _open_folder(path):
            _remove(path / name)
        path.rmdir()
    else:
        path.unlink(missing_ok=True)
