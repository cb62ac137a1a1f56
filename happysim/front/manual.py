"""The pages and examples of the manual, as the installed package has them.

Their one source is the repository. `setup.py` copies them into a wheel, and runs this file to list
them, so it imports only the standard library.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path, PurePosixPath

# The folder of the package that has the copies. Its layout is that of the repository.
COPIES = "_manual"
_PATTERNS = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs/**/*.md", "examples/**/*.*")


@dataclass(frozen=True)
class ManualFile:
    """A page or an example. `path` is relative to `root`."""

    root: Path
    path: PurePosixPath

    @property
    def is_page(self) -> bool:
        """Whether this is a page in Markdown, and not a file of an example."""
        return self.path.suffix == ".md"

    @property
    def name(self) -> str:
        """The name for `happysim guide`, such as `details/traces` or `examples/redis_lock.py`."""
        if self.is_page:
            return self.path.with_suffix("").as_posix().removeprefix("docs/")
        return self.path.as_posix()

    def read(self) -> str:
        """Return the text of the file."""
        return (self.root / self.path).read_text(encoding="utf-8")


def manual_root() -> Path:
    """Return the folder with the manual: the copies of a wheel, or else the repository."""
    package = Path(__file__).resolve().parents[1]
    if (package / COPIES).is_dir():
        return package / COPIES
    return package.parent


def manual_files(root: Path) -> list[ManualFile]:
    """Return the pages and examples below `root`, without caches and saved results."""
    files = []
    for pattern in _PATTERNS:
        for found in root.glob(pattern):
            path = PurePosixPath(found.relative_to(root).as_posix())
            is_hidden = any(part.startswith(".") or part == "__pycache__" for part in path.parts)
            if found.is_file() and not is_hidden and path.suffix != ".exe":
                files.append(ManualFile(root, path))
    return sorted(files, key=lambda file: (len(file.path.parts), file.path))
