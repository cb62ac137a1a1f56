"""A timed run whose violation does not replay accuses nobody, but is not dropped in silence."""

from happysim import Host, Node, Timing, World, always, check, on
from happysim.search.timing.strategy import TimedCheck


class Ticker(Node):
    is_late: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.is_late = host.now_seconds > 0.5


def test_a_violation_that_does_not_replay_is_a_doubt(monkeypatch):
    def verdict_with(*allows):
        @always(World.of(Ticker("a"), timing=Timing(), allows=allows))
        def is_early(world):
            return not world["a"].is_late

        return check(is_early, max_worlds=50)

    assert verdict_with().broken
    monkeypatch.setattr(TimedCheck, "_confirm", lambda *_: False)
    (doubt,) = verdict_with().doubts
    assert "did not replay" in doubt
    assert not verdict_with(doubt.waiver).doubts
