"""A rename table: old names of modules, properties, scenarios and classes, and their new ones.

A name is `module` or `module:name`. Digests and step texts hold no module paths, so a move changes
only the header of a trace.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from happysim.content.input_files import NESTING_MAX
from happysim.errors import HappysimError

_MODULE = r"[\w-]+(?:\.[\w-]+)*"
_NAME = r"[^\s:.\[][^\s:]*"
_OLD = re.compile(rf"{_MODULE}(?::{_NAME})?")
_NEW_MODULE = re.compile(_MODULE)
_NEW_NAME = re.compile(rf"{_MODULE}:(?:{_NAME})?|:{_NAME}")
_MEMBER = re.compile(r"[.\[]")


class SettingsError(HappysimError):
    """Raised if a project's `happysim.toml` is malformed. The message names the entry."""


class Renames:
    """Maps old names to new ones by the validated `entries`. `where` names the table in errors."""

    def __init__(self, entries: Mapping[str, object], where: str) -> None:
        self._where = where
        self._entries = {old: self._completed(old, new) for old, new in entries.items()}
        for old in self._entries:
            self.current(old)

    def _completed(self, old: str, new: object) -> str:
        """Validate the rename of `old` to `new`, and return the new name in full.

        In `:name` the module is taken from `old`, and in `module:` the name.
        """
        if not _OLD.fullmatch(old):
            raise SettingsError(f'{self._where}: {old!r:.80} is not "module" or "module:name"')
        module, colon, name = old.partition(":")
        if isinstance(new, dict):
            raise SettingsError(f"{self._where}: put the key that starts with {old} in quotes")
        if not isinstance(new, str) or not (_NEW_NAME if colon else _NEW_MODULE).fullmatch(new):
            forms = '"module:name", ":name" or "module:"' if colon else '"module"'
            raise SettingsError(
                f"{self._where}: the new name of {old} must be {forms}, not {new!r:.80}"
            )
        new_module, _, new_name = new.partition(":")
        return f"{new_module or module}{colon}{new_name or name}"

    def current(self, name: str) -> str:
        """Return `name` after every rename that applies, in turn.

        Raises `SettingsError` if an entry would apply twice, or if there are too many.
        """
        used: list[str] = []
        while (old := self._entry_for(name)) is not None:
            if old in used:
                cycle = " -> ".join([*used[used.index(old) :], old])
                raise SettingsError(
                    f"{self._where}: these entries form a cycle: {cycle}; remove the entry of the "
                    "name that is in use now"
                )
            if len(used) == NESTING_MAX:
                raise SettingsError(
                    f"{self._where}: {used[0]:.80} is renamed more than {NESTING_MAX} times, which "
                    "is the limit; give it its present name"
                )
            used.append(old)
            name = self._entries[old] + name[len(old) :]
        return name

    def former(self, name: str) -> list[str]:
        """Return the old names that lead to `name`."""
        return list(self._before(name, frozenset()))

    def _before(self, name: str, used: frozenset[str]) -> Iterator[str]:
        heads = set(_heads(name))
        for old, new in self._entries.items():
            if new in heads and old not in used:
                before = old + name[len(new) :]
                if self._entry_for(before) == old:
                    yield before
                    yield from self._before(before, used | {old})

    def _entry_for(self, name: str) -> str | None:
        return next((each for each in _heads(name) if each in self._entries), None)


def _heads(name: str) -> Iterator[str]:
    """Yield the prefixes of `name` that a rename may apply to, the longest first.

    For `m:a.b[c]` they are that name itself, `m:a.b`, `m:a` and `m`.
    """
    module, colon, _ = name.partition(":")
    if colon:
        yield name
        members = list(_MEMBER.finditer(name, len(module)))
        yield from (name[: each.start()] for each in reversed(members))
    yield module
