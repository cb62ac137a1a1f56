"""A run as a Mermaid sequence diagram."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from happysim.content.plain_text import plain, unescaped
from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.trace.export.steps import loop_start
from happysim.trace.render.captions import Caption, Look, captions
from happysim.trace.render.participants import participants_of
from happysim.trace.render.tracebacks import outcome_of
from happysim.trace.render.waiting_handlers import still_waiting_lines

_ARROWS = {Kind.DELIVER: "->>", Kind.DROP: "--x", Kind.DUPLICATE: "--)"}
# All but these characters mean something to Mermaid, to HTML or to Markdown in some place. A colon
# ends the directive `wrap:`, and makes Mermaid take text after the word "style" for CSS.
_SPECIAL = re.compile(
    r"[^A-Za-z0-9 _.,:()\[\]{}='+\-/!?|>]|:(?! )|(?<=wrap):", re.IGNORECASE | re.ASCII
)
_INDENT = "    "


def mermaid(run: Run, *, title: str = "", ending: str = "broken") -> str:
    """Return `run` as a Mermaid sequence diagram in ASCII.

    A message is an arrow in the step that delivers it. Other steps, and the fields that a step
    changes, are notes. `ending` is "broken", or "reached" for a witness.
    """
    columns = participants_of(run).columns
    # A name may be a keyword, such as `end`, so it is only the label of its participant.
    ids = {name: f"p{number}" for number, name in enumerate(columns)}
    lines = [f"participant {each} as {_escaped(name)}" for name, each in ids.items()]
    if title:
        lines.append(_note(ids, title))
    start = loop_start(run)
    steps = [list(_step(each, ids)) for each in captions(run, columns, Look("->", "..."))]
    lines += [line for step in steps[:start] for line in step]
    if start is not None:
        cycle = [line for step in steps[start:] for line in step] or [_note(ids, "stuttering")]
        lines += ["loop forever", *(_INDENT + line for line in cycle), "end"]
    if outcome := outcome_of(run, ending):
        lines.append(_note(ids, ": ".join(filter(None, outcome))))
    if waiting := still_waiting_lines(run, ending):
        lines.append(_note(ids, "\n".join(" ".join(line.split()) for line in waiting)))
    return "\n".join(["sequenceDiagram", *(_INDENT + line for line in lines)])


def _step(caption: Caption, ids: Mapping[str, str]) -> Iterator[str]:
    choice, text = caption.choice, f"{caption.number}. {caption.event}{caption.suffix}"
    notes = [*caption.notes, *(each.strip() for each, _ in caption.details)]
    if choice.kind in _ARROWS and choice.source in ids and choice.node in ids:
        yield f"{ids[choice.source]}{_ARROWS[choice.kind]}{ids[choice.node]}: {_escaped(text)}"
        if notes:
            yield _note(ids, "\n".join(notes), choice.node)
    else:
        yield _note(ids, "\n".join([text, *notes]), choice.node)


def _note(ids: Mapping[str, str], text: str, name: str = "") -> str:
    """Return a Mermaid note with `text` over the process `name`, or over all if that is "".

    `ids` maps the names of processes to their ids in the diagram.
    """
    everyone = list(ids.values())
    over = ids.get(name) or ",".join(dict.fromkeys([everyone[0], everyone[-1]]))
    return f"Note over {over}: {_escaped(text)}"


def _escaped(text: str) -> str:
    lines = plain(unescaped(text)).split("\n")
    return "<br/>".join(_SPECIAL.sub(lambda found: f"#{ord(found[0])};", each) for each in lines)
