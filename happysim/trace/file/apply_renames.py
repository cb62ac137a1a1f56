"""Applies a project's rename table to the header of a trace."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from happysim.spec.property import NO_RAISE
from happysim.trace.file.format import ClassName, Trace
from happysim.trace.file.project_settings import project_at


def renamed(trace: Trace, root: Path) -> Trace:
    """Return `trace` with its old names replaced, according to `happysim.toml` in `root`.

    The new names are as untrusted as the old ones: `resolve` decides what may be imported.
    """
    current = project_at(root).renames.current
    arguments = tuple(
        (key, ClassName(*current(str(value)).split(":")) if isinstance(value, ClassName) else value)
        for key, value in trace.arguments
    )
    prop = current(trace.prop)
    module, _, name = trace.prop.partition(":")
    if name == NO_RAISE:
        # Every scenario has this property, so it follows its scenario if the module was split.
        classes = [str(value) for _, value in trace.arguments if isinstance(value, ClassName)]
        for each in (trace.scenario, *classes):
            if each.startswith(f"{module}:"):
                prop = f"{current(each).partition(':')[0]}:{name}"
                break
    return replace(trace, prop=prop, scenario=current(trace.scenario), arguments=arguments)
