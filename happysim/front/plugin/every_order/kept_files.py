"""Writes the files that a run has changed in its overlay to the real disk.

It avoids `os` and `pathlib`, which the fixtures of the test may have mocked.
"""

from __future__ import annotations

import stat

from happysim.programs.shims.files.overlay import Overlay, read_file, status_of, system, write_file


def changed_paths(overlay: Overlay) -> list[str]:
    """Return the paths that `overlay` hides, without those that are as they were."""
    return [path for path in sorted(overlay.owned) if _differs(overlay.root + path, path)]


def _differs(copy: str, real: str) -> bool:
    mode = _mode_of(copy)
    if mode != _mode_of(real):
        return True
    if stat.S_ISREG(mode):
        return read_file(copy) != read_file(real)
    if stat.S_ISLNK(mode):
        return bool(system.readlink(copy) != system.readlink(real))
    if not stat.S_ISDIR(mode):
        return False
    try:
        names = {*system.listdir(copy), *system.listdir(real)}
        return any(_differs(f"{copy}/{name}", f"{real}/{name}") for name in names)
    except PermissionError:
        return True


def keep_file(copy: str, real: str) -> None:
    """Make the file or folder `real` like its `copy`, which may be absent. No link is followed."""
    wanted = _mode_of(copy)
    found = _mode_of(real)
    if stat.S_ISSOCK(found) or stat.S_ISFIFO(found):  # A run has only a placeholder for it.
        return
    if stat.S_ISDIR(wanted):
        if not stat.S_ISDIR(found):
            _remove(real)
            system.mkdir(real)
        for name in {*_open_folder(copy), *_open_folder(real)}:
            keep_file(f"{copy}/{name}", f"{real}/{name}")
        system.chmod(real, stat.S_IMODE(wanted))
    elif stat.S_ISREG(wanted):
        data = read_file(copy)
        if wanted != found or data != read_file(real):
            _remove(real)
            write_file(real, data, stat.S_IMODE(wanted))
    else:
        _remove(real)
        if stat.S_ISLNK(wanted):
            system.symlink(system.readlink(copy), real)


def _mode_of(path: str) -> int:
    """Return the type and the permissions of `path`, or 0 if it does not exist."""
    status = status_of(path)
    return 0 if status is None else status.st_mode


def _open_folder(folder: str) -> list[str]:
    """Permit changes in `folder`, which a test may have forbidden, and return its entries."""
    system.chmod(folder, stat.S_IRWXU)
    return list(system.listdir(folder))


def _remove(path: str) -> None:
    if stat.S_ISDIR(_mode_of(path)):
        for name in _open_folder(path):
            _remove(f"{path}/{name}")
        system.rmdir(path)
    elif _mode_of(path):
        system.unlink(path)
