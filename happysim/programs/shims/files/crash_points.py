"""The moments inside a step at which a crash leaves other files than before or after that step."""

from __future__ import annotations

from typing import Any, NamedTuple

from happysim.programs.packets import End, Packet
from happysim.programs.shims.files.disk_image import Disk

# The options of the choice whether a program crashes inside a step. Traces save them.
GOES_THROUGH = "no crash"
CRASHES_MIDWAY = "a crash"


class CrashPoint(NamedTuple):
    """What a step has done up to a change of a file. `text` names that moment in traces.

    `calls` are the program's open operations, and `ends` its open connections.
    """

    text: str
    disk: Disk
    sent: tuple[Packet, ...]
    records: tuple[tuple[str, str, Any], ...]
    calls: tuple[str, ...]
    ends: tuple[End, ...]

    @property
    def outputs(self) -> tuple[int, int]:
        """The numbers of its packets and of its records."""
        return len(self.sent), len(self.records)


class CrashPoints:
    """Collects the crash points of the current step of the program in `sandbox`."""

    def __init__(self, sandbox: Any) -> None:
        self._sandbox = sandbox
        self._points: list[CrashPoint] = []
        # The moment before the operation that is under way, and the subject of that.
        self._before: CrashPoint | None = None
        self._what = ""

    def before(self, what: str, disk: Disk) -> None:
        """Note that `what`, such as a change of some file, is about to happen to `disk`."""
        self._what = what
        self._before = self._before or self._now("", disk)

    @property
    def is_under_way(self) -> bool:
        """True between `before` and `after`."""
        return self._before is not None

    def after(self, disk: Disk, is_sync: bool) -> None:
        """Note that the operation has ended, and has left `disk`."""
        before, self._before = self._before, None
        if before is None or before.disk == disk:
            return
        earlier_outputs = self._points[-1].outputs if self._points else (0, 0)
        if before.outputs != earlier_outputs:
            self._add(before._replace(text=f"before {self._what}"))
        if not is_sync:  # A crash before it can leave the same files.
            self._add(self._now(f"after {self._what}", disk))

    def take(self) -> tuple[CrashPoint, ...]:
        """Return the points of the step that has ended, and begin with the next step."""
        points = tuple(self._points)
        self._points.clear()
        self._before = None
        return points

    def _now(self, text: str, disk: Disk) -> CrashPoint:
        sandbox = self._sandbox
        network = sandbox.loop.network
        outputs = tuple(network.sent), tuple(sandbox.records)
        return CrashPoint(text, disk, *outputs, tuple(sorted(sandbox.calls)), tuple(network.ends))

    def _add(self, point: CrashPoint) -> None:
        count = sum(other.text.partition(" #")[0] == point.text for other in self._points)
        self._points.append(point._replace(text=f"{point.text} #{count + 1}") if count else point)
