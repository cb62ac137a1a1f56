"""Names the site of a simulated program's random draw, and asks the scheduler for its value.

A site has to survive unrelated edits, so it holds no line number. Its checksum covers the text of
the line that draws, and of each line of the user's code that has called it. Thus two calls of one
helper have different sites.
"""

from __future__ import annotations

import re
from collections import Counter
from hashlib import shake_128
from types import CodeType, FrameType
from zlib import crc32

from happysim.model.draws import TOKEN, TOKEN_BITS, Draw
from happysim.programs.comprehensions import COMPREHENSIONS
from happysim.programs.frames import callers
from happysim.programs.scheduler import Scheduler
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.source_files import source_at
from happysim.sandbox.virtual_system import FLOAT_OUTCOMES

# A step records this many draws of one site. One more is the seed of all further ones.
_RECORDED_MAX = 32
_SEEDS = 1 << TOKEN_BITS
_RANDOM_MODULES = frozenset({"random", "secrets", "uuid"})
# The names of the draws that pass through no function of those modules.
_DIRECT = {TOKEN: "token", FLOAT_OUTCOMES: "random"}
_LAYOUT = re.compile(r"""#.*|[\s"']""")
# By the id of a code object and an offset in it: that object, its name, and the line's text.
_LINES: dict[tuple[int, int], tuple[CodeType, str, bytes]] = {}


class StepDraws:
    """Makes the draws of one step of a program, whose code has the given `ownership`."""

    def __init__(self, ownership: Ownership) -> None:
        self._ownership = ownership
        self._counts = Counter[str]()
        self._seeds: dict[str, int] = {}

    def below(self, scheduler: Scheduler, outcomes: int) -> int:
        """Draw a number from `range(outcomes)`. For a huge one, a seed is recorded."""
        if outcomes <= _SEEDS:
            return self._draw(scheduler, 0, outcomes)
        source = shake_128(b"%d" % self._draw(scheduler, 0, _SEEDS))
        return int.from_bytes(source.digest(outcomes.bit_length() // 8 + 8)) % outcomes

    def unique(self, scheduler: Scheduler, length: int, usual: int) -> bytes:
        """Return `length` unique bytes. Their token is `usual`, unless a replay has another."""
        return shake_128(b"%d" % self._draw(scheduler, usual, TOKEN)).digest(length)

    def _draw(self, scheduler: Scheduler, usual: int, outcomes: int) -> int:
        site = site_of_draw(self._ownership, outcomes)
        self._counts[site] += 1
        if self._counts[site] <= _RECORDED_MAX:
            return scheduler.draw(Draw(site, usual, outcomes))
        if site not in self._seeds:
            seed_outcomes = TOKEN if outcomes == TOKEN else _SEEDS
            self._seeds[site] = scheduler.draw(Draw(site, usual, seed_outcomes))
        source = shake_128(b"%d %d" % (self._seeds[site], self._counts[site]))
        return int.from_bytes(source.digest(16)) % (outcomes or _SEEDS)


def site_of_draw(ownership: Ownership, outcomes: int) -> str:
    """Return the site of the draw from `outcomes` that the running program is making."""
    caller, function, checksum = "", _DIRECT.get(outcomes, "bits"), 0
    is_in_comprehension = False
    for frame in callers():
        code = frame.f_code
        owner = ownership.by_file.get(code.co_filename) or ownership.of_frame(frame)
        if owner is Owner.USER or (owner is Owner.LIBRARY and not caller):
            name, line = _line_of(frame)
            caller = caller or name
            if not is_in_comprehension:
                checksum = crc32(line, checksum)
        elif not caller and frame.f_globals.get("__name__") in _RANDOM_MODULES:
            function = _name_of(code)
        is_in_comprehension = code.co_name in COMPREHENSIONS
    return f"{caller or 'program'}.{function}#{checksum & 0xFFFF:04x}"


def _name_of(code: CodeType) -> str:
    """Return the name of the function `code`, or of the one around a lambda or a comprehension."""
    names = filter(str.isidentifier, reversed(code.co_qualname.split(".")))
    return re.sub(r"\W", "_", next(names, "module"))


def _line_of(frame: FrameType) -> tuple[str, bytes]:
    """Return the name of the function of `frame`, and its line without layout and comments."""
    code = frame.f_code
    key = id(code), frame.f_lasti
    if key not in _LINES:
        line = _LAYOUT.sub("", _source_line(frame))
        _LINES[key] = code, _name_of(code), line.encode(errors="replace")
    return _LINES[key][1:]


def _source_line(frame: FrameType) -> str:
    """Return the current line of `frame` as it was loaded, or "" if it has no source."""
    number = frame.f_lineno or 0
    return "".join(source_at(frame).split("\n")[number - 1 : number])
