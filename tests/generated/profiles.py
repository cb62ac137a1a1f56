"""The profiles of the generator. Each draws its own kind of file, and has its own laws."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from tests.generated import draw, laws, reduce, write
from tests.generated.finite import design as finite_design
from tests.generated.finite import draw as finite_draw
from tests.generated.finite import trial as finite_trial
from tests.generated.finite import write as finite_write
from tests.generated.model import Model
from tests.generated.trial import Trial


class Profile(NamedTuple):
    """The functions over one class of models, which has `about`, `stages` and `to_json`."""

    draw: Callable[[int], Any]
    from_json: Callable[[str], Any]
    source: Callable[[Any], str]
    try_model: Callable[..., Trial]
    reduce: Callable[[Any, Callable[[Any], bool]], Any]


PROFILES = {
    "commands": Profile(draw.draw, Model.from_json, write.source, laws.try_model, reduce.reduce),
    "finite": Profile(
        finite_draw.draw,
        finite_design.Design.from_json,
        finite_write.source,
        finite_trial.try_design,
        finite_design.reduce,
    ),
}
