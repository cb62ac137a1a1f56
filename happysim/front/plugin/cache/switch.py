"""Decides whether a pytest session uses cached passes."""

from __future__ import annotations

import pytest

from happysim.front.plugin.cache import key_sharing
from happysim.front.plugin.cache.entries import Entries
from happysim.front.plugin.ci import ci_variable
from happysim.front.plugin.coverage_tools import is_traced
from happysim.front.plugin.keys import BEFORE_IMPORTS_NS, WHY_SEARCHED
from happysim.front.plugin.options import setting_of
from happysim.front.plugin.settings import wants_cache
from happysim.sandbox.own_definitions import IMPORTED_AT_NS

_ENTRIES = pytest.StashKey[Entries]()


def entries_of(config: pytest.Config) -> Entries | None:
    """Return the cache of the session with `config`, or None if it is off."""
    if not _is_wanted(config) or _obstacle(config):
        return None
    if _ENTRIES not in config.stash:
        began_ns = config.stash.get(BEFORE_IMPORTS_NS, IMPORTED_AT_NS)
        config.stash[_ENTRIES] = Entries(config.cache, began_ns)
        config.pluginmanager.register(key_sharing)
        config.add_cleanup(config.stash[_ENTRIES].prune)
    return config.stash[_ENTRIES]


def note_why_searched(config: pytest.Config, stash: pytest.Stash, name: str, why: str) -> None:
    """Put a line for `-v` in the `stash` of a test: `why` its search `name` was made, if it was."""
    if why:
        stash[WHY_SEARCHED] = f"searched {name}: {why}"
    elif _is_wanted(config) and (obstacle := _obstacle(config)):
        stash[WHY_SEARCHED] = f"the cache is off {obstacle}"


def _is_wanted(config: pytest.Config) -> bool:
    return wants_cache(config) and hasattr(config, "cache")


def _obstacle(config: pytest.Config) -> str:
    """Return the words that complete "the cache is off", or "" if nothing turns it off."""
    option = config.option
    if variable := ci_variable():
        return f"because the variable {variable} is set"
    if option.happysim_strict:
        return "in strict mode"
    if option.happysim_for or option.happysim_job:
        return "in a long check"
    if option.happysim_seed is not None or setting_of(config, "happysim_seed") is not None:
        return "because a seed is given"
    if option.happysim_update:
        return "with --happysim-update"
    if is_traced():
        return "under coverage or a debugger"
    return ""
