"""`happysim guide`: prints the guide, or another page or an example of the manual."""

from __future__ import annotations

import argparse
import ast
import posixpath
import re
from collections.abc import Sequence

from rich.console import Console

from happysim.content.wrong_names import misspelled
from happysim.front.manual import ManualFile, manual_files, manual_root
from happysim.front.options import UsageError

# The website's sidebar, and the marks that say how the tests run a block of code.
_NOT_FOR_READERS = re.compile(r"\n```\{toctree\}.*?```\n|^ *<!-- (?:no-)?run -->\n", re.S | re.M)
_LINK_TO_A_FILE = re.compile(r"(?<=\]\()[\w./-]+\.(?:md|py)(?=[#)])")
# The column of names in a list is wide enough for all but the files of nested examples.
_NAME_WIDTH = 32


def add_arguments(guide: argparse.ArgumentParser) -> None:
    """Define the command `guide`."""
    guide.description = "Print the guide to a first model, or another page or an example."
    guide.epilog = "To copy an example: happysim guide paxos > paxos.py"
    what = guide.add_mutually_exclusive_group()
    what.add_argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a page or an example, such as faults or paxos; the target of a link works too",
    )
    what.add_argument("--list", action="store_true", help="list the pages and the examples")
    guide.set_defaults(run=_guide, exports=True)


def _guide(options: argparse.Namespace, console: Console) -> int:
    root = manual_root()
    files = manual_files(root)
    if not any(file.name == "guide" for file in files):
        raise UsageError(f"the manual is missing from {root}; install happysim again")
    if options.list:
        options.stdout.write(_listing(files))
    elif file := _named(options.name or "guide", files):
        options.stdout.write(_printed(file))
    elif inside := _in_folder(options.name, files):
        options.stdout.write(_listing(inside))
    else:
        raise UsageError(_not_found(options.name, files))
    return 0


def _named(name: str, files: Sequence[ManualFile]) -> ManualFile | None:
    """Return the file that `name` means, if any. It may lack leading folders and the suffix.

    If several files match, the one with the fewest folders wins.
    """
    wanted = _spelling(posixpath.normpath(name.partition("#")[0].replace("\\", "/")))
    wanted = wanted.replace("../", "")
    for file in files:
        endings = (file.path.as_posix(), file.path.with_suffix("").as_posix())
        if any(f"/{_spelling(ending)}".endswith(f"/{wanted}") for ending in endings):
            return file
    return None


def _in_folder(name: str, files: Sequence[ManualFile]) -> list[ManualFile]:
    """Return the files below a folder `name`, such as an example that has several."""
    folder = f"/{_spelling(name).strip('/')}/"
    return [file for file in files if folder in f"/{_spelling(file.path.as_posix())}"]


def _spelling(name: str) -> str:
    return name.lower().replace("_", "-")


def _not_found(name: str, files: Sequence[ManualFile]) -> str:
    """Return the error for an unknown `name`, which may be a misspelling or a topic."""
    lines = [f"the manual has no page or example named {name!r}"]
    if near := misspelled(name, [file.path.stem for file in files]):
        lines[0] += f"; did you mean {near}?"
    mentions = {
        file.name: file.read().lower().count(name.lower()) for file in files if file.is_page
    }
    pages = [page for page, count in mentions.items() if count]
    pages.sort(key=lambda page: -mentions[page])
    if pages:
        lines.append(f"these pages mention it most: {', '.join(pages[:5])}")
    lines.append("`happysim guide --list` lists all names")
    return "\n".join(lines)


def _printed(file: ManualFile) -> str:
    """Return the text of `file`. In a page, each link's target is a name for this command."""
    if not file.is_page:
        return file.read()

    def target(link: re.Match[str]) -> str:
        return posixpath.normpath(file.path.parent / link[0]).removeprefix("docs/")

    return _LINK_TO_A_FILE.sub(target, _NOT_FOR_READERS.sub("", file.read()))


def _listing(files: Sequence[ManualFile]) -> str:
    """Return the names of `files`, with a summary of each."""
    lines = ["`happysim guide NAME` prints one of these. `index` has the pages by topic."]
    for title, is_page in (("Pages", True), ("Examples", False)):
        group = [file for file in files if file.is_page == is_page]
        if group:
            lines += ["", f"{title}:"]
        for file in group:
            lines.append(f"  {file.name:{_NAME_WIDTH}}  {_summary(file)}".rstrip())
    return "\n".join(lines) + "\n"


def _summary(file: ManualFile) -> str:
    """Return a page's title, or the first line of a Python file's docstring."""
    if file.is_page:
        return file.read().partition("\n")[0].removeprefix("# ")
    if file.path.suffix == ".py":
        docstring = ast.get_docstring(ast.parse(file.read())) or ""
        return docstring.partition("\n")[0]
    return ""
