"""Summarizes a call stack for diagrams, as a `Site`: the user's line and its library calls."""

from __future__ import annotations

import re
from collections.abc import Sequence
from types import FrameType
from typing import Any

from happysim.model.program_step import Site
from happysim.model.raised import Line
from happysim.programs.frames import package_of
from happysim.programs.heap.isolated_modules import is_tool
from happysim.programs.library import library_of
from happysim.programs.net.server_link import unpacked
from happysim.programs.packets import Packet
from happysim.programs.threads.thread import without_address
from happysim.sandbox.ownership import Owner, Ownership

_FILES_OF_COMMANDS = tuple(
    f"/{each}.py"
    for each in ("client", "core", "connection", "connection_async", "cursor", "cursor_async")
)
# From Python 3.12 on, most of these have no frame.
_COMPREHENSION = re.compile(r"(\.<locals>)?(\.<(listcomp|setcomp|dictcomp|genexpr)>)+$")
# The functions in which libraries shake hands with a server.
_CONNECTS = re.compile(r"_*(on_|first_)?(connect|handshake|start_tls)(_check_health)?")
# In this, asyncpg prepares a statement and asks for its types.
_PREPARES = "_get_statement"


def site_of(inner_first: Sequence[FrameType], ownership: Ownership) -> Site:
    """Return the user's line and the library calls in the stack `inner_first`, as a `Site`."""
    owners = [ownership.of_frame(each) for each in inner_first]
    depth = owners.index(Owner.USER) if Owner.USER in owners else len(owners)
    own = line_of(inner_first[depth], is_own=True) if depth < len(owners) else None
    called = [*zip(inner_first[:depth], owners, strict=False)][::-1]
    installed = [frame for frame, owner in called if is_library(frame, owner)]
    # A decorator's wrapper is a nested function, and its name says nothing.
    named = [each for each in installed if "<" not in each.f_code.co_qualname] or installed
    library = [each for each in named if not _is_driver(each)]
    if named and not library:
        # The driver is the library. Its logic is in the file that was called, as that of a lock is.
        library = [e for e in named if e.f_code.co_filename == named[0].f_code.co_filename]
    # What a library sends through a driver may be the bug, even in a function called `connect`.
    setting_up = [
        each
        for each in installed
        if (declared := library_of(package_of(each))).is_driver and not declared.is_below_drivers
    ] or installed
    is_driver = bool(library) and library_of(package_of(library[0])).is_driver
    return Site(
        own,
        tuple(line_of(each, is_own=False) for each in library),
        is_driver and library[0].f_code.co_filename.endswith(_FILES_OF_COMMANDS),
        any(map(_sets_up, setting_up)),
        any(each.f_code.co_name in ("__exit__", "__aexit__", "release") for each, _ in called),
    )


def is_library(frame: FrameType, owner: Owner) -> bool:
    """Return whether `frame`, whose code is `owner`'s, is in a library not for tests or logs."""
    return owner is Owner.LIBRARY and not is_tool(package_of(frame))


def _sets_up(frame: FrameType) -> bool:
    return frame.f_code.co_name == _PREPARES or bool(_CONNECTS.fullmatch(frame.f_code.co_name))


def _is_driver(frame: FrameType) -> bool:
    return library_of(package_of(frame)).is_driver or "/_backends/" in frame.f_code.co_filename


def commands_in(request: Packet, machine: Any) -> tuple[str, ...]:
    """Return the text of each command in `request`, a packet to the real server `machine`."""
    return tuple(map(without_address, machine.kind.commands(unpacked(request.data)[1])))


def line_of(frame: FrameType, is_own: bool) -> Line:
    """Return the file, line and function of `frame`. `is_own` marks it as the user's code."""
    function = _COMPREHENSION.sub("", frame.f_code.co_qualname)
    return Line(frame.f_code.co_filename, frame.f_lineno, function, is_own)
