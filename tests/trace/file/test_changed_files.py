"""An edited trace is read as intended, or rejected with its line. It never looks like a fix."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from happysim import Broken, check
from happysim.front.discovery.property_files import import_file
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from properties.support.sizes import sized
from tests.support.project import LOCK, fresh_imports


class Saved:
    """A trace in a project whose code is as it was."""

    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "leases.py").write_text(LOCK, encoding="utf-8")
        module = import_file(root / "leases.py", root)
        verdict = check(module.unfenced)
        assert isinstance(verdict, Broken)
        self.text = dumps(trace_of(verdict))

    def looks_fixed(self, content: bytes) -> bool:
        """Return whether a choice is missing, and the replay treats that as a fix."""
        path = self.root / "a.trace"
        path.write_bytes(content)
        try:
            replayed = replay(read(path), self.root)
        except TraceError as refused:
            said = str(refused)
        else:
            said = ""
        if said:
            assert re.match(rf"{re.escape(str(path))}(, line \d+: |: cannot be read)", said), said
            return False
        return bool(replayed.missing) and not replayed.broken


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Saved]:
    root = tmp_path_factory.mktemp("changed")
    with fresh_imports(root):
        yield Saved(root)


# Typical damage from editors, mail, shells and typos.
PIECES = [" ", "  ", "\t", "\n", "\r", "\u00a0", "\u2019", "\u2192", "&gt;", "#", "'", "=", "(",
          ")", "-", ">", "@", "?", "0", "1", "x", "\x00", "\x1b[2J", "\u202e", "\ufeff", "\xe9",
          "end", "deliver ", "    ", ",", "c1", "c2", "lock", "None"]  # fmt: skip


@st.composite
def changes_of_text(draw: st.DrawFn) -> tuple[int, int, str]:
    """Draw an edit: its position, how many characters it deletes, and their replacement."""
    place, length = draw(st.integers(0, 2000)), draw(st.integers(0, 3))
    return place, length, draw(st.sampled_from(["", *PIECES]))


@given(change=changes_of_text())
@example(change=(0, 0, "\ufeff"))
@settings(max_examples=sized(100, 400), derandomize=True, deadline=None)
def test_no_small_edit_looks_like_a_fix(saved: Saved, change: tuple[int, int, str]) -> None:
    place, length, piece = change
    at = place % len(saved.text)
    changed = saved.text[:at] + piece + saved.text[at + length :]
    assert not saved.looks_fixed(changed.encode())


@given(place=st.integers(0, 2000), byte=st.integers(0, 255))
@settings(max_examples=sized(50, 150), derandomize=True, deadline=None)
def test_no_changed_byte_looks_like_a_fix(saved: Saved, place: int, byte: int) -> None:
    content = bytearray(saved.text.encode())
    content[place % len(content)] = byte
    assert not saved.looks_fixed(bytes(content))


@pytest.mark.slow
def test_no_deleted_repeated_or_moved_choice_looks_like_a_fix(saved: Saved) -> None:
    head, *choices = re.split(r"(?m)^(?=deliver|fire|end)", saved.text)
    for at, choice in enumerate(choices[:-1]):
        rest = choices[:at] + choices[at + 1 :]
        assert not saved.looks_fixed("".join([head, *rest]).encode()), f"without {choice}"
        for to in range(len(rest)):
            for among in (rest, choices):
                text = "".join([head, *among[:to], choice, *among[to:]])
                assert not saved.looks_fixed(text.encode()), f"{choice} at {to}"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("deliver c1 -> lock Acquire()", "deliver c2 -> lock Acquire()"),
        ("deliver c1 -> lock Acquire()", "drop c2 -> lock Acquire()"),
        ("fire lock lease", "drop c2 -> lock Acquire()"),
        ("deliver c1 -> store Write(token=1)", "deliver c1 -> store Write(token='1')"),
        ("deliver c1 -> store Write(token=1)", "deliver c1 -> store Write(token=3)"),
    ],
)
def test_no_replaced_choice_looks_like_a_fix(saved: Saved, old: str, new: str) -> None:
    assert old in saved.text
    assert not saved.looks_fixed(saved.text.replace(old, new, 1).encode())


def commented(text: str) -> str:
    return "# why it is kept\n\n" + text.replace("\ndeliver", "\n  # next\n\ndeliver")


HARMLESS = {
    "comments and empty lines": lambda text: commented(text).encode(),
    "an empty line in the header": lambda text: text.replace("scenario:", "\nscenario:").encode(),
    "tabs": lambda text: text.replace("    ", "\t").replace(" @ ", "\t@ ").encode(),
    "trailing blanks": lambda text: text.replace("\n", " \t\n").encode(),
    "a mark": lambda text: text.encode("utf-8-sig"),
    "utf-16": lambda text: text.encode("utf-16"),
    "utf-16, the other way round": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "utf-32": lambda text: text.encode("utf-32"),
    "ends of lines of Windows": lambda text: text.replace("\n", "\r\n").encode(),
    "ends of lines of old": lambda text: text.replace("\n", "\r").encode(),
    "no end of the last line": lambda text: text.rstrip().encode(),
}


@pytest.mark.parametrize("change", HARMLESS.values(), ids=HARMLESS)
def test_a_harmless_edit_is_accepted(saved: Saved, change: object) -> None:
    path = saved.root / "harmless.trace"
    path.write_bytes(change(saved.text))  # type: ignore[operator]
    assert read(path) == loads(saved.text)
