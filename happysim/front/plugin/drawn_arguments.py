"""Decides whether Hypothesis may have generated an argument that a trace gives to user code.

A strategy declares the values that it can draw. As in `declared_arguments.py`, only texts count.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from happysim.content.as_code import given_fields
from happysim.model.faults import Faults
from happysim.trace.file.declared_arguments import texts_in

# So many examples are drawn, at most, to see the texts of a strategy that cannot be inverted.
_EXAMPLES = 2000


def is_example_of(test: Callable[..., Any], name: object, value: Any) -> bool:
    """Return whether `@given` or `@example` may pass `value` to the parameter `name` of `test`."""
    handle = getattr(test, "hypothesis", None)
    if handle is None or name not in handle._given_kwargs:
        return False
    for example in getattr(test, "hypothesis_explicit_examples", ()):
        by_place = zip(handle._given_kwargs, example.args, strict=False)
        if (name, value) in (*example.kwargs.items(), *by_place):
            return True
    return may_draw(handle._given_kwargs[name], value)


def may_draw(strategy: Any, value: Any) -> bool:
    """Return whether `strategy` can draw `value`, or at least each text in it."""
    return not texts_in(value) or _can_repeat(strategy, value) or _draws_texts(strategy, value)


def _can_repeat(strategy: Any, value: Any) -> bool:
    """Return whether Hypothesis can tell the choices from which `strategy` makes `value`."""
    from hypothesis.control import BuildContext  # noqa: PLC0415 - it is slow to import
    from hypothesis.errors import StopTest  # noqa: PLC0415
    from hypothesis.internal.conjecture.data import ConjectureData  # noqa: PLC0415

    # Only newer releases invert strategies, and they report a failure in many ways.
    with suppress(Exception, StopTest):
        data = ConjectureData.for_choices(strategy._invert(value))
        with BuildContext(data, wrapped_test=_can_repeat):
            return bool(data.draw(strategy) == value)
    return False


def _draws_texts(strategy: Any, value: Any) -> bool:
    """Return whether each text in `value` occurs in a sample of `strategy`."""
    from hypothesis import HealthCheck, Phase, Verbosity, given, settings  # noqa: PLC0415
    from hypothesis.control import _current_build_context  # noqa: PLC0415

    unseen = texts_in(value)

    quiet: Any = settings(
        database=None,
        deadline=None,
        derandomize=True,
        max_examples=_EXAMPLES,
        phases=[Phase.generate],
        suppress_health_check=[*HealthCheck],
        verbosity=Verbosity.quiet,
    )

    def look_at(drawn: Any) -> None:
        saved = given_fields(drawn) if isinstance(drawn, Faults) else drawn
        unseen.difference_update(texts_in(saved))
        if not unseen:
            raise _AllSeen

    # This may run inside a test of Hypothesis, which rejects a nested one.
    with suppress(_AllSeen), _current_build_context.with_value(None):
        quiet(given(strategy)(look_at))()  # type: ignore[no-untyped-call]
    return not unseen


class _AllSeen(BaseException):
    """Ends a sample early. Hypothesis would take an `Exception` for a failure, and repeat it."""
