"""Every example in the README and under docs/ runs, and prints what the page says it prints.

A page runs in an empty folder of its own. Its ```python blocks run in order and share a namespace;
its ```console blocks do not run. A comment on the line before a block changes that:

- `<!-- no-run -->`: a python block is compiled only;
- `<!-- file: name.py -->`: a block, of any language, is written to that file instead;
- `<!-- patch: name.py -->`: a diff block changes that file; a line `@@` separates its hunks;
- `<!-- run -->`: in a console block each line `$ happysim ...`, `$ pytest ...` or `$ python ...`
  runs, and must print what follows it, where `...` stands for any text. A `*` in an argument
  matches files, as in a shell.
"""

from __future__ import annotations

import doctest
import linecache
import os
import re
import shlex
import subprocess
import sys
import traceback
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from functools import cache
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from unittest import mock

import pytest
from markdown_it import MarkdownIt
from markdown_it.token import Token

from happysim import Faults, Host
from happysim.programs.servers.machine import missing
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.redis.engine import Redis
from happysim.programs.servers.virtual_clock import unsupported
from tests.support.commands import Command, commands
from tests.support.finer_steps import finer_steps  # noqa: F401 - Wine has no conftest
from tests.support.tables import slow_case

ROOT = Path(__file__).resolve().parents[1]
PAGES = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs").rglob("*.md"))]
TUTORIAL = ROOT / "docs" / "tutorial.md"
# The examples of these pages take seconds, and other tests cover their features.
COSTLY = (
    "ci.md",
    "connect.md",
    "coverage.md",
    "crdts.md",
    "hypothesis.md",
    "implementations.md",
    "liveness.md",
    "proofs.md",
    "servers.md",
    "services.md",
    "tcp.md",
    "testing.md",
    "threads.md",
    "try.md",
    "tutorial-implementation.md",
)
# These commands need more than a fiftieth of the default budget of 20 for their bug or their proof.
LONGER = {
    "check backup.py": ["--budget", "60"],
    "check votes.py": ["--budget", "150"],
    "check election.py --save traces": ["--budget", "60"],  # without the native kernel
}
# So do the last proof of the tutorial, and without the native kernel that of the README.
LONGER_PYTEST = {
    "-v": ["--happysim-budget", "60"],
    "-v election.py traces": ["--happysim-budget", "60"],
}

# Turns off progress output, because it depends on the speed of the machine. The default budget
# takes a fiftieth of its time.
PATIENT_PYTEST = """
import math, sys, pytest
class Patient:
    def pytest_configure(self):
        from happysim.front.plugin import session_summary
        from happysim.front.reporting import progress, search_listener
        search_listener.PATIENCE = progress._FIRST_SECONDS = session_summary._LONG = math.inf
        from happysim.spec import budget
        budget.SECOND //= 50
sys.exit(pytest.main(plugins=[Patient()]))
"""

ENVIRONMENT = os.environ | {
    "COLUMNS": "100",
    "NO_COLOR": "1",
    "PYTHONDONTWRITEBYTECODE": "1",
    "PYTHONIOENCODING": "utf-8",
}
COMMAND_SECONDS_MAX = 600


def python(folder: Path, arguments: list[str]) -> tuple[int, str]:
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=ENVIRONMENT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        timeout=COMMAND_SECONDS_MAX,
        check=False,
    )
    return done.returncode, done.stdout


def patient_pytest(folder: Path, arguments: list[str]) -> tuple[int, str]:
    budget = LONGER_PYTEST.get(" ".join(arguments), [])
    return python(folder, ["-c", PATIENT_PYTEST, *arguments, *budget])


PROGRAMS: dict[str, Command] = {
    "pytest": patient_pytest,
    "python": python,
}


@pytest.fixture(scope="module", autouse=True)
def _happysim() -> Iterator[None]:
    with commands(ENVIRONMENT, COMMAND_SECONDS_MAX) as run:

        def happysim(folder: Path, arguments: list[str]) -> tuple[int, str]:
            return run(folder, arguments + LONGER.get(" ".join(arguments), []))

        PROGRAMS["happysim"] = happysim
        yield


@dataclass(frozen=True)
class Block:
    """A fenced block with its opening line (from 1), language, text and preceding comment."""

    page: Path
    line: int
    language: str
    text: str
    comment: str

    @property
    def place(self) -> str:
        page = self.page.relative_to(ROOT) if self.page.is_relative_to(ROOT) else self.page
        return f"{page.as_posix()}:{self.line}"


@cache
def tokens_of(text: str) -> list[Token]:
    return MarkdownIt().parse(text)


def blocks_of(page: Path) -> Iterator[Block]:
    """Yield the fenced blocks of the Markdown file `page`, in order."""
    tokens = tokens_of(page.read_text(encoding="utf-8"))
    comment, comment_end = "", -1
    for token in tokens:
        if token.map is None:
            continue
        start, end = token.map
        if token.type == "html_block":
            match = re.fullmatch(r"\s*<!--\s*(.*?)\s*-->\s*", token.content, re.DOTALL)
            comment, comment_end = (match[1] if match else ""), end
        elif token.type == "fence":
            language = (token.info.split() or [""])[0]
            above = comment if comment_end == start else ""
            yield Block(page, start + 1, language, token.content, above)


def run_page(page: Path, folder: Path, namespace: dict[str, object]) -> list[tuple[str, int]]:
    """Run the blocks of `page` in `folder`, the working directory. Stop at the first failure.

    Return each command that ran, with its exit status.
    """
    ran: list[tuple[str, int]] = []
    for block in blocks_of(page):
        match block.language, block.comment.partition(":")[::2]:
            case _, ("file", name):
                write_file(block, folder, name.strip())
            case "diff", ("patch", name):
                patch_file(block, folder, name.strip())
            case "python", ("", ""):
                run_python(block, namespace)
            case "python", ("no-run", ""):
                run_python(block, None)
            case "console", ("run", ""):
                ran += run_console(block, folder)
            case "console", ("", ""):
                pass
            case (("python" | "console" | "diff"), _):
                fail(
                    block,
                    f"does not know <!-- {block.comment} -->; write `no-run` or `file: name` above"
                    " a python block, `run` above a console block, `patch: name` above a diff, or"
                    " leave an empty line between",
                )
    return ran


def write_file(block: Block, folder: Path, name: str) -> None:
    path = (folder / name).resolve()
    if path == folder.resolve() or not path.is_relative_to(folder.resolve()):
        fail(block, f"cannot write {name!r}; name a file inside the page's own folder")
    if block.language == "python":
        run_python(block, None)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(block.text, encoding="utf-8")


def patch_file(block: Block, folder: Path, name: str) -> None:
    """Apply the hunks of a diff block to a file that the page has written."""
    text = (folder / name).read_text(encoding="utf-8")
    for hunk in block.text.split("@@\n"):
        lines = [line or " " for line in hunk.splitlines()]
        old, new = ("".join(f"{each[1:]}\n" for each in lines if each[0] != sign) for sign in "+-")
        if text.count(old) != 1:
            fail(block, f"must match {name} once, but matches it {text.count(old)} times:\n{old}")
        text = text.replace(old, new)
    write_file(replace(block, text=text), folder, name)


def run_python(block: Block, namespace: dict[str, object] | None) -> None:
    """Compile `block`, and run it if `namespace` is given."""
    # Pad with empty lines, so that tracebacks show the page's line numbers.
    source = "\n" * block.line + block.text
    try:
        code = compile(source, str(block.page), "exec", dont_inherit=True)
        if namespace is not None:
            # A handler that waits is compiled from its source, and the page is not Python.
            lines = len(source), None, source.splitlines(keepends=True), str(block.page)
            sources = {str(block.page): lines} if "await host." in source else {}
            with mock.patch.dict(linecache.cache, sources):
                exec(code, namespace)
        return
    except Exception as error:
        # The first frame is the call of `exec` above.
        below = error.__traceback__.tb_next if error.__traceback__ else None
        lines = traceback.format_exception(error.with_traceback(below))
    fail(block, "failed\n" + "".join(lines))


def run_console(block: Block, folder: Path) -> Iterator[tuple[str, int]]:
    head, *parts = re.split(r"^\$ (.*)\n", block.text, flags=re.MULTILINE)
    if head.strip() or not parts:
        fail(block, "has nothing to run; a console block begins with a line `$ happysim ...`")
    for command, wanted in zip(parts[::2], parts[1::2], strict=True):
        program, *words = shlex.split(command)
        arguments = [each for word in words for each in expanded(word, folder)]
        if program not in PROGRAMS:
            fail(block, f"cannot run {program!r}; only {', '.join(PROGRAMS)} may be run")
        code, output = PROGRAMS[program](folder, arguments)
        want, got = plain(wanted), plain(output)
        checker = doctest.OutputChecker()
        if not checker.check_output(want, got, doctest.ELLIPSIS):
            example = doctest.Example(command, want)
            difference = checker.output_difference(example, got, doctest.ELLIPSIS)
            remedy = "where the program is right, copy what it printed, with ... for what varies"
            said = f"`$ {command}` (exit status {code}) differs; {remedy}"
            fail(block, f"{said}\n{difference}")
        yield command, code


def expanded(word: str, folder: Path) -> list[str]:
    """Return the files in `folder` that the pattern `word` matches, or else `word` itself."""
    if sys.platform == "win32":  # Its shells leave that to the command.
        return [word]
    paths = folder.glob(word) if "*" in word else ()
    return sorted(str(path.relative_to(folder)) for path in paths) or [word]


def plain(output: str) -> str:
    """Return `output` without trailing spaces and trailing empty lines, and with Unix's paths."""
    output = output.replace(os.sep, "/")
    text = "\n".join(line.rstrip() for line in output.splitlines()).rstrip("\n")
    return text + "\n" if text else ""


def fail(block: Block, message: str) -> None:
    pytest.fail(f"{block.place}: this {block.language} block {message}", pytrace=False)


@pytest.fixture
def namespace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, object]]:
    """Yield the namespace of a new module, with `tmp_path` as the working directory."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    # A page may write one file twice within a second, which a cached compilation would hide.
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    # Type hints are looked up in the module that `__module__` names, so it has to exist.
    module = ModuleType("page")
    # From Python 3.15 on, a traceback warns of a module whose spec is None.
    del vars(module)["__spec__"]
    monkeypatch.setitem(sys.modules, "page", module)
    before = set(sys.modules)
    yield vars(module)
    for name in set(sys.modules) - before:
        file = getattr(sys.modules[name], "__file__", None)
        if file and Path(file).is_relative_to(tmp_path):
            del sys.modules[name]


@pytest.mark.parametrize(
    "page",
    [slow_case(page) if page.name in COSTLY else page for page in PAGES if page != TUTORIAL],
    ids=lambda page: page.relative_to(ROOT).as_posix(),
)
@pytest.mark.usefixtures("finer_steps")
def test_the_examples_of_a_page_run(
    page: Path, tmp_path: Path, namespace: dict[str, object]
) -> None:
    if page.name == "servers.md" and (why := unsupported() or missing(Redis) or missing(Postgres)):
        pytest.skip(why)
    run_page(page, tmp_path, namespace)


@pytest.mark.slow
def test_the_tutorial_turns_a_trace_green_and_ends_with_a_passing_pytest(
    tmp_path: Path, namespace: dict[str, object]
) -> None:
    ran = run_page(TUTORIAL, tmp_path, namespace)
    assert ran[-1] == ("pytest -v", 0)
    assert [code for command, code in ran if command.startswith("happysim replay")] == [1, 0]
    last_edit = max(each.line for each in blocks_of(TUTORIAL) if each.comment.endswith(".py"))
    assert last_edit < max(each.line for each in blocks_of(TUTORIAL) if each.comment == "run")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(ROOT).as_posix())
def test_the_links_of_a_page_lead_somewhere(page: Path) -> None:
    for link in links_of(page):
        path, _, heading = link.partition("#")
        target = page.parent / path if path else page
        assert target.exists(), f"{page.name} links to {link}, and there is no such file"
        there = headings_of(target) if heading else {""}
        assert heading in there, f"{page.name} links to {link}; its headings are {sorted(there)}"


@pytest.mark.parametrize(
    ("page", "heading", "prefix", "names"),
    [
        ("nodes.md", "The host", "host.", {name for name in dir(Host) if not name.startswith("_")}),
        ("faults.md", "All options", "", {field.name for field in fields(Faults)}),
    ],
    ids=["Host", "Faults"],
)
def test_a_table_has_every_public_member(
    page: str, heading: str, prefix: str, names: set[str]
) -> None:
    _, text = (ROOT / "docs" / page).read_text(encoding="utf-8").split(f"## {heading}")
    cells = " ".join(re.findall(r"^\| (`.*?) \|", text, re.MULTILINE))
    assert set(re.findall(rf"`{re.escape(prefix)}(\w+)", cells)) == names


# A file as comments and pages name it: in backquotes, or with its folder.
FILE = re.compile(r"`([\w./-]+\.(?:py|rs|md))`|(?<![\w/.-])((?:[\w-]+/)+[\w-]+\.(?:py|rs|md))\b")


def test_the_files_that_comments_and_pages_name_exist() -> None:
    folders = [ROOT / each for each in ("happysim", "properties", "tests", "benchmarks", "docs")]
    folders += [ROOT / "examples", ROOT / ".ci"]
    files = [path for each in folders for path in each.rglob("*.*") if "target" not in path.parts]
    parts = [path.relative_to(ROOT).parts for path in [*files, *ROOT.glob("*.md")]]
    there = {"/".join(each[at:]) for each in parts for at in range(len(each))}
    sources = [path for path in files if path.parts[len(ROOT.parts)] == "happysim"]
    gone = [
        f"{path.relative_to(ROOT)} names {name}"
        for path in [*PAGES, *sources]
        if path.suffix in (".py", ".rs", ".md")
        for name in named_files(path) - there
    ]
    assert not gone, "\n".join([*sorted(gone), "name the file that took its place"])


def named_files(path: Path) -> set[str]:
    """Return the files that `path` mentions, except those that its own examples write."""
    text = path.read_text(encoding="utf-8")
    lines = (line for line in text.splitlines() if ".py" in line or ".rs" in line or ".md" in line)
    names = {match[1] or match[2] for line in lines for match in FILE.finditer(line)}
    return {name for name in names if f"<!-- file: {name} -->" not in text and "NAME" not in name}


def links_of(page: Path) -> list[str]:
    """Return the links from `page` to other files of this repository."""
    tokens = tokens_of(page.read_text(encoding="utf-8"))
    inner = [each for token in tokens for each in token.children or []]
    links = [str(each.attrs["href"]) for each in inner if each.type == "link_open"]
    return [link for link in links if "://" not in link]


def headings_of(page: Path) -> set[str]:
    """Return the anchors of the headings in `page`."""
    tokens = tokens_of(page.read_text(encoding="utf-8"))
    texts = [text.content for open_, text in pairwise(tokens) if open_.type == "heading_open"]
    return {re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-") for text in texts}


@pytest.fixture
def page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("pages") / "page.md"


SOUND = """
```python
from __future__ import annotations
from dataclasses import dataclass
@dataclass
class Vote:
    term: int
```
<!-- no-run -->
```python
raise SystemExit
```
1. In a list:
   <!-- file: sub/lock.py -->
   ```python
   TERM = 7
   ```
   ```python
   from sub.lock import TERM
   assert Vote(TERM) == Vote(7)
   ```
<!-- patch: sub/lock.py -->
```diff
-TERM = 7
+TERM = 8
```
<!-- run -->
```console
$ python -c "import sub.lock; print('took 3.1 s  '); print(sub.lock.TERM)"
took ... s
8
$ python -c ""
$ python -c "print(1)"
1
```
```console
$ happysim unheard-of
```
"""


@pytest.mark.slow
def test_sound_examples_pass(page: Path, tmp_path: Path, namespace: dict[str, object]) -> None:
    page.write_text(SOUND, encoding="utf-8")
    run_page(page, tmp_path, namespace)
    assert (tmp_path / "sub" / "lock.py").read_text() == "TERM = 8\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "messages"),
    [
        pytest.param(
            "Text\n\n```python\nx = 1\nassert x == 2\n```",
            ["page.md:3: this python block failed", 'page.md", line 5', "AssertionError"],
            id="raises",
        ),
        pytest.param(
            "```python\nx = \n```", ["page.md:1: ", 'page.md", line 2', "SyntaxError"], id="syntax"
        ),
        pytest.param(
            "<!-- no-run -->\n```python\nx = \n```", ["page.md:2: ", "SyntaxError"], id="no-run"
        ),
        pytest.param(
            "<!-- run -->\n```console\n$ python -c 'print(1)'\n2\n```",
            ["page.md:2: ", "'print(1)'` (exit status 0)", "Expected:\n    2\nGot:\n    1"],
            id="prints something else",
        ),
        pytest.param(
            "<!-- run -->\n```console\n$ python -c 'print(1)'\n```",
            ["page.md:2: ", "Expected nothing\nGot:\n    1"],
            id="prints what the page leaves out",
        ),
        pytest.param("<!-- run -->\n```console\n$ rm x\n```", ["cannot run 'rm'"], id="program"),
        pytest.param("<!-- run -->\n```console\nhappysim\n```", ["has nothing to run"], id="no $"),
        pytest.param("<!-- rnu -->\n```console\n$ rm x\n```", ["<!-- rnu -->"], id="comment"),
        pytest.param(
            "<!-- file: x -->\n```text\na\n```\n<!-- patch: x -->\n```diff\n-b\n```",
            ["must match x once, but matches it 0 times"],
            id="patch",
        ),
        pytest.param("<!-- file: ../x -->\n```text\n```", ["cannot write '../x'"], id="outside"),
    ],
)
def test_a_wrong_example_fails_and_says_where(
    text: str, messages: list[str], page: Path, tmp_path: Path, namespace: dict[str, object]
) -> None:
    page.write_text(text, encoding="utf-8")
    with pytest.raises(pytest.fail.Exception) as failure:
        run_page(page, tmp_path, namespace)
    for message in messages:
        assert message in str(failure.value)
