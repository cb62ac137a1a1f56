"""Makes `date.today()` call `time.time()`, which is intercepted, as it did before Python 3.15."""

from __future__ import annotations

from typing import Any


class TodayByTime:
    """A descriptor in place of the `real` `date.today`.

    Only `date` itself reads the system's clock directly, so its calls go to a subclass. That adds
    no frame, which would hide the caller from the sandbox.
    """

    def __init__(self, real: Any) -> None:
        self.__wrapped__ = real
        self._date = real.__objclass__
        members = {"fromtimestamp": self._date.fromtimestamp, "__module__": "datetime"}
        self._subclass = type("date", (self._date,), members)

    def __get__(self, instance: object, owner: type) -> Any:
        return self.__wrapped__.__get__(None, self._subclass if owner is self._date else owner)
