"""A timed run whose violation does not replay accuses nobody, but is not dropped in silence."""

from happysim import Host, Node, Timing, World, always, explore, on
from happysim.search.timing.strategy import TimedCheck


class Ticker(Node):
    is_late: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.is_late = host.now_seconds > 0.5


def test_a_violation_that_does_not_replay_gets_a_warning(monkeypatch):
    prop = always(lambda: World.of(Ticker("a"), timing=Timing()))(lambda w: not w["a"].is_late)
    assert not explore(prop.scenario, prop).warnings
    monkeypatch.setattr(TimedCheck, "_confirm", lambda *_: False)
    report = explore(prop.scenario, prop, max_worlds=50)
    assert report[prop].unknown
    assert any("did not replay" in each for each in report.warnings)
