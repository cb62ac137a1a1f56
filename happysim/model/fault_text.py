"""Parses the text of a fault step into its value. No other module takes such a text apart.

These texts are a file format: traces hold them, so each must keep its meaning. The parser checks
only the syntax. Each replay and validator decides for itself whether a step is possible.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from fractions import Fraction
from functools import lru_cache
from itertools import chain

from happysim.model import fault_steps as steps
from happysim.model.disk import DiskFault
from happysim.model.fault_steps import FaultStep, OfCut, Pair, Shape, Sides
from happysim.model.latency import NS_PER_S
from happysim.model.quoted_names import string_in, unquoted
from happysim.model.tcp.text import split_connection

# Shrinking replays the same few faults many times, so the latest texts are cached.
_CACHED = 4096
_LINK = r"([^ ]+) -> ([^ ]+)"
_LISTED = re.compile(r"(.+) \(links: (none|[^ ]+ -> [^ ]+(?:, [^ ]+ -> [^ ]+)*)\)")
_DISK_MODES = {
    text: (mode, text == texts[0]) for mode, texts in steps.DISK_MODES.items() for text in texts
}
_NAMES = r"[^ ]+(?:, [^ ]+)*"
_SPARING = re.compile(rf"(?:(.+?) )??{steps.LEAVING} ({_NAMES})")
_REVERT = r"[^ ,]+(?: \([1-9]\d* back\))?"
_REVERTS = rf"{_REVERT}(?:, {_REVERT})*"
# The patterns of `DiskFault.text`, by budget.
_AT_CRASH = {
    "crashes": rf"losing (?:(?P<losing>\d+)|writes to (?P<reverts>{_REVERTS}))",
    "tears": r"losing (?P<losing>\d+) tearing (?P<address>.+)",
    "lies": r"losing (?P<losing>\d+) synced",
}
_AT_RESTART = {
    "wipes": "wiped",
    "stales": "stale",
    "restores": r"restored from backup (?P<backup>\d+)",
    "rots": "rotten (?P<address>.+)",
    "misdirects": "misdirected (?P<address>.+) to (?P<other>.+)",
}
CRASH_POINT = re.compile(
    r"at (?:sync (?P<sync>[1-9]\d*)|return)"
    rf"(?: (?P<disk>losing \d+(?: tearing \S+| synced)?|losing writes to {_REVERTS}))?"
    r"(?: (?P<how>without|severing) send (?P<unsent>[1-9]\d*(?:, [1-9]\d*)*))?"
    rf"(?: {steps.LEAVING} {_NAMES})?"
)


@lru_cache(_CACHED)
def parse_fault(kind: str, node: str, text: str) -> FaultStep:
    """Return the value of the step of `kind` at `node`, which may be "", with the `text`."""
    for cls, (pattern, read) in FORMS.items():
        is_placed = issubclass(cls, steps.OfNode) == bool(node)
        if cls.kind == kind and is_placed and (match := re.fullmatch(pattern, text)):
            try:
                fields = read(*match.groups())
            except (ValueError, ZeroDivisionError):
                continue
            return cls(*((node, *fields) if node else fields))
    if (remark := string_in(text)) is not None:
        return steps.Caption(remark)
    # Saved traces have remarks of these kinds without quotes.
    if kind in (steps.SetDisk.kind, steps.SetLink.kind):
        return steps.Caption(text)
    return steps.Malformed()


def named_cut(
    cls: type[OfCut],
    name: str,
    links: Sequence[Pair],
    nodes: Collection[str],
    processes: Collection[str],
) -> OfCut:
    """Return the cut or the mend of `links`, which lists them unless its `name` gives just those.

    `nodes` and `processes` are those of its world.
    """
    plain = cls(name, _shape(name))
    is_readable = name.isprintable() and not _LISTED.fullmatch(name)
    if is_readable and sorted(plain.links(nodes, processes)) == sorted(links):
        return plain
    return cls(name, plain.shape, tuple(links))


@lru_cache(_CACHED)
def budget_of(text: str) -> str:
    """Return the budget that the disk fault with this `text` uses, or "" if it uses none.

    Losing unsynced writes costs nothing beyond the crash.
    """
    patterns = _AT_CRASH | _AT_RESTART
    text, _ = split_spared(text)
    budget = next((name for name in patterns if re.fullmatch(patterns[name], text)), "")
    return "" if budget == "crashes" else budget


def split_spared(text: str) -> tuple[str, tuple[str, ...]]:
    """Return the arguments for which `with_spared` gives `text`."""
    found = _SPARING.fullmatch(text) if steps.LEAVING in text else None
    if found is None:
        return text, ()
    return found[1] or "", tuple(found[2].split(", "))


def crash_point_fields(text: str) -> tuple[int, str, tuple[int, ...], bool, tuple[str, ...]] | None:
    """Return the fields of the `CrashPoint` with this `text`, or None if it is malformed."""
    found = CRASH_POINT.fullmatch(text)
    if found is None:
        return None
    unsent = tuple(map(int, found["unsent"].split(", "))) if found["unsent"] else ()
    _, spared = split_spared(text)
    return int(found["sync"] or 0), found["disk"] or "", unsent, found["how"] == "severing", spared


def _as_written(*groups: str) -> tuple[str, ...]:
    return groups


def _nanoseconds(seconds: str) -> tuple[int]:
    return (round(Fraction(seconds) * NS_PER_S),)


def _clock(
    starts: str | None, ahead: str, drift: str | None, stopped: str | None
) -> tuple[Fraction, Fraction, bool, bool]:
    gain = Fraction(drift or 0)
    if gain <= -1:
        raise ValueError("a clock must run forwards")
    return Fraction(ahead), gain, bool(stopped), bool(starts)


def _disk_fault(text: str, patterns: dict[str, str]) -> DiskFault | None:
    if not text:
        return None
    for budget, pattern in patterns.items():
        if match := re.fullmatch(pattern, text):
            parts = match.groupdict()
            return DiskFault(
                budget,
                losing=int(parts.get("losing") or 0),
                address=parts.get("address", ""),
                other=parts.get("other", ""),
                backup=int(parts.get("backup", 0)),
                reverts=_reverts(parts.get("reverts") or ""),
            )
    raise ValueError(f"{text!r} is not a disk fault")


def _crash(text: str) -> tuple[DiskFault | None, tuple[str, ...]]:
    disk, spared = split_spared(text)
    return _disk_fault(disk, _AT_CRASH), spared


def _reverts(text: str) -> tuple[tuple[str, int], ...]:
    found = re.findall(r"([^ ,]+)(?: \((\d+) back\))?", text)
    return tuple((name, int(back or 1)) for name, back in found)


def _echo(source: str, target: str, state: str) -> tuple[str, str, bool]:
    return source, target, state == steps.ECHO_ON


def _degradation(source: str, target: str, state: str) -> tuple[str, str, str]:
    return source, target, "" if state == steps.RESTORED else unquoted(state, steps.LINK_STATES)


def _sides(text: str, between: str) -> Sides:
    return tuple(tuple(side.split(" ")) for side in text.split(between))


def _cut(text: str) -> tuple[str, Shape, tuple[Pair, ...] | None]:
    match = _LISTED.fullmatch(text)
    if match is None:
        return text, _shape(text), None
    name = unquoted(match[1], ("",))
    return name, _shape(name), tuple(re.findall(f"{_LINK}, ", f"{match[2]}, "))


@lru_cache(_CACHED)
def _shape(name: str) -> Shape:
    """Read `name` as that of a built-in cut. The result has no links if it is not one."""
    text, has_core, core = name.partition(", but for ")
    text, _, bridge = text.partition(" but for ")
    is_one_way = " -> " in text and " | " not in text  # A node may be called `->`.
    if " | " in text:
        splits = [_sides(text, " | ")]
    elif re.fullmatch(_LINK, text):  # The name of a node may end with a comma.
        splits = [_sides(text, " -> ")]
    elif is_one_way:
        splits = [_sides(part, " -> ") for part in text.split(", ")]
    elif text.startswith("ring "):
        order = tuple(text.split(" ")[1:])
        return Shape(tuple(steps.links_across_ring(order)), order)
    else:
        return Shape()
    named = [node for sides in splits for node in chain(*sides)]
    return Shape(
        links=tuple(link for sides in splits for link in steps.links_across(sides, is_one_way)),
        nodes=(*named, *bridge.split(), *core.split()),
        sides=splits[0] if len(splits) == 1 else (),
        is_one_way=is_one_way,
        core=tuple(core.split()) if has_core else None,
    )


# For each class of step: the pattern of its text, and a function from the pattern's groups to its
# fields after `node`, which raises `ValueError` if they are invalid. The first match counts.
FORMS: dict[type[FaultStep], tuple[str, Callable[..., tuple[object, ...]]]] = {
    steps.Crash: ("(.*)", _crash),
    steps.Upgrade: (r"as (.+)", _as_written),
    steps.Restart: ("(.*)", lambda text: (_disk_fault(text, _AT_RESTART),)),
    steps.Pause: ("", _as_written),
    steps.Resume: ("", _as_written),
    steps.Slow: (r"(\S+) s", _nanoseconds),
    steps.SetClock: (r"(starts )?by (\S+) s(?: drifting (\S+))?( stopped)?", _clock),
    steps.SetWallClock: (r"wall by (\S+) s", _nanoseconds),
    steps.Fill: ("", _as_written),
    steps.Free: ("", _as_written),
    steps.SetDisk: (f"({'|'.join(_DISK_MODES)})", lambda text: _DISK_MODES[text]),
    steps.Reset: ("(.+)", split_connection),
    steps.Clog: (_LINK, _as_written),
    steps.Release: (_LINK, _as_written),
    steps.Echo: (f"{_LINK} ({steps.ECHO_ON}|{steps.ECHO_OFF})", _echo),
    steps.Degrade: (f"{_LINK} (.+)", _degradation),
    steps.Partition: ("(.+)", lambda text: (_sides(text, " | "),)),
    steps.Heal: ("", _as_written),
    steps.Cut: ("(.*)", _cut),
    steps.Mend: ("(.*)", _cut),
}
