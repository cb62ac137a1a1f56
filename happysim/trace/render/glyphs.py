"""The characters of a diagram, in Unicode and in ASCII. `diagram.py` has the legend."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.model.choice import Kind


@dataclass(frozen=True)
class _Stroke:
    """The characters of a message's arrow.

    A string of three has one for each status of a column's node: up, partitioned and down.
    """

    flat: str
    cross: str
    tail_right: str
    tail_left: str
    heads: str  # to the right, to the left


@dataclass(frozen=True)
class Glyphs:
    """The characters of a diagram.

    A string of three has one for each status of a column's node: up, partitioned and down.
    """

    line: str
    end: str
    split: str
    heal: str
    gap: str
    message: _Stroke
    late: _Stroke
    twin: _Stroke
    lost: str
    marks: dict[Kind, str]
    flags: dict[bool, str]  # of the last step: broken or not
    dots: str
    becomes: str
    cycle: tuple[str, str, str]  # beside its first row, those between, and its last


def _marks(deliver: str, fire: str, act: str, start: str, crash: str) -> dict[Kind, str]:
    return {
        Kind.DELIVER: deliver,
        Kind.FIRE: fire,
        Kind.ACT: act,
        Kind.INVOKE: act,
        Kind.START: start,
        Kind.RESTART: start,
        Kind.CRASH: crash,
        Kind.FILL: crash,
        Kind.FREE: start,
    }


UNICODE = Glyphs(
    line="│║┊",
    end="╵║ ",
    split="┼╥┊",
    heal="┼╨┊",
    gap="·",
    message=_Stroke("─", "┼╫─", "├╟╶", "┤╢╴", "►◄"),
    late=_Stroke("╌", "┼╫╌", "├╟╶", "┤╢╴", "►◄"),
    twin=_Stroke("═", "╪╬═", "╞╠╶", "╡╣╴", "»«"),
    lost="×",  # noqa: RUF001
    marks=_marks("●", "◆", "■", "○", "╳"),  # noqa: RUF001
    flags={True: "×", False: "●"},  # noqa: RUF001
    dots="…",
    becomes="→",
    cycle=("╭►", "│ ", "╰─"),
)
ASCII = Glyphs(
    line="|!:",
    end="|! ",
    split="+v:",
    heal="+^:",
    gap="~",
    message=_Stroke("-", "++-", "+++", "+++", "><"),
    late=_Stroke(".", "++.", "+++", "+++", "><"),
    twin=_Stroke("=", "++=", "+++", "+++", "><"),
    lost="x",
    marks=_marks("*", "@", "#", "o", "X"),
    flags={True: "x", False: "*"},
    dots="...",
    becomes="->",
    cycle=(",>", "| ", "`-"),
)
