"""Names the tasks and threads ("actors") of a run, and their code locations.

The first mention of each has more detail.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import accumulate, groupby
from pathlib import PurePath

from happysim.content.styled_text import clip
from happysim.model.program_step import Actor, Role, Site
from happysim.model.raised import Line
from happysim.sandbox.source_files import source_line

_SOURCE_MAX, _SOURCE_LINES_MAX = 110, 6


class ActorNames:
    """Names the tasks and threads `actors`. Tasks of one name are numbered by creation order."""

    def __init__(self, actors: Iterable[Actor], dots: str) -> None:
        self._dots = dots
        alike: dict[tuple[str, int, str], list[Actor]] = defaultdict(list)
        self._counts: dict[str, set[tuple[Role, int]]] = defaultdict(set)
        for each in dict.fromkeys(actors):
            if each.role is not Role.CALLBACK:
                self._counts[each.program].add((each.role, each.number))
            if each.role is Role.TASK:
                alike[each.program, each.restarts, each.name or short(each.function)].append(each)
        self._names = {
            actor: f"{name}#{number}" if group[1:] else name
            for (_, _, name), group in alike.items()
            for number, actor in enumerate(sorted(group, key=lambda each: each.number), 1)
        }
        self._mentioned: set[object] = set()

    def peek(self, actor: Actor) -> str:
        """Return the short name of the task or thread `actor`, without using up its first mention.

        The first mention of a task in a diagram has more detail.
        """
        if actor.role is Role.CALLBACK:
            return "a callback"
        if actor.role is Role.TASK:
            return self._names.get(actor) or actor.name or short(actor.function)
        if self.is_alone(actor):
            return actor.program
        return f"thread {actor.name or actor.number}" if actor.number else "the main thread"

    def actor(self, actor: Actor) -> str:
        """Return the name of the task or thread `actor`.

        The first mention of a task also has its function and its arguments.
        """
        name = self.peek(actor)
        if actor.role is not Role.TASK or not self.is_first(actor):
            return name
        if actor.name:
            arguments = actor.arguments and f": {actor.arguments}"
            return f"{name} ({short(actor.function)}{arguments})"
        return f"{name}({actor.arguments})" if actor.arguments else name

    def is_alone(self, actor: Actor) -> bool:
        """Return whether the program of `actor` has no other task or thread."""
        return len(self._counts[actor.program]) <= 1

    def site(self, site: Site, actor: Actor, depth: int = 2, has_source: bool = True) -> str:
        """Describe where `actor` is, as in `in Queue.enqueue > Job.save (shop.py:12)`.

        Of the library frames in `site`, the outermost class and the `depth` innermost are named.
        With `has_source`, the first mention of a line quotes it, and a quote has its own place.
        """
        functions = _by_class(site.library)
        if len(functions) > depth + 1:
            functions[1:-depth] = [self._dots]
        own = site.own
        is_elsewhere = own is not None and _name(own) != actor.function
        words = [f"in {' > '.join(functions)}"] if functions else []
        if own is not None and is_elsewhere and not functions:
            words.append(f"in {short(own.function)}")
        line = site.library[-1] if site.library else own
        places = []
        if line and has_source and (not functions or self.is_first(line)):
            text = self._source(line)
            is_at_end = site.is_leaving and not functions and "with" in text.split()[:2]
            words += [f"{'on leaving' if is_at_end else 'at'} `{text}`"] if text else []
            if text and site.library:
                places.append(_library_place(line))
        if own is not None:
            place = f"{PurePath(own.file).name}:{own.number}"
            is_new = bool(functions) and self.is_first(own)
            source = self._source(own) if is_new else ""
            places.append(f"{place}: `{source}`" if source else place)
        if places:
            words.append(f"({', from '.join(places)})")
        return " ".join(words)

    def is_first(self, subject: object) -> bool:
        """Return whether this is the first mention of `subject`."""
        is_first = subject not in self._mentioned
        self._mentioned.add(subject)
        return is_first

    def _source(self, line: Line) -> str:
        return clip(source_of(line), _SOURCE_MAX, self._dots)


def source_of(line: Line) -> str:
    """Return the source of `line`, with the lines around it that its brackets need."""
    first = last = line.number
    text = _code(line.file, first)
    for _ in range(_SOURCE_LINES_MAX):
        depths = [0, *accumulate((each in "([{") - (each in ")]}") for each in text)]
        if min(depths) < 0:
            first -= 1
            text = _joined(_code(line.file, first), text)
        elif depths[-1] > 0:
            last += 1
            text = _joined(text, _code(line.file, last))
    return text.removesuffix(":")


def _library_place(line: Line) -> str:
    """Return the file and number of a library's `line`, with its package if the name needs that."""
    path = PurePath(line.file)
    file = f"{path.parent.name}/{path.name}" if path.stem == "__init__" else path.name
    return f"{file}:{line.number}"


def _code(file: str, number: int) -> str:
    return source_line(file, number).partition("  #")[0].strip()


def _joined(one: str, other: str) -> str:
    return one + other if one[-1:] in "([{" or other[:1] in ")]}" else f"{one} {other}"


def short(function: str) -> str:
    """Return a qualified name without the functions that it is nested in."""
    return function.rpartition("<locals>.")[2]


def function_of(line: Line) -> str:
    """Return the name of the function at `line`, with its module if it is a library function."""
    name = short(line.function)
    if line.is_own or "." in name:
        return name
    path = PurePath(line.file)
    outer = line.function.replace("<locals>.", "")
    module = path.parent.name if path.stem.startswith("_") else path.stem
    return outer if outer.lstrip("_")[:1].isupper() else f"{module}.{outer}"


def _by_class(lines: Sequence[Line]) -> list[str]:
    """Return the first and the last method of each class that a stack passes through."""
    names = [*dict.fromkeys(map(function_of, lines))]
    if names[1:] and names[0].startswith("_") and names[0].endswith(("__aenter__", "__await__")):
        del names[0]  # a private helper that makes the call awaitable
    found = []
    for _, same in groupby(names, lambda each: each.partition(".")[0]):
        first, *others = same
        found.append(f"{first} > {others[-1].partition('.')[2]}" if others else first)
    return found


def _name(line: Line) -> str:
    return line.function.rpartition(".")[2]
