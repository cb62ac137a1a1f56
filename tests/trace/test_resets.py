"""A run on `tcp()` is drawn, saved, exported and replayed."""

from pathlib import Path

from benchmarks.planted.public_bugs import wallaroo
from happysim import always, check, replay, show
from happysim.front.cli import main
from tests.worlds.test_tcp import pair


def test_a_diagram_shows_the_reset_and_each_loss():
    steps = [
        "act a write",
        "act a write",
        "deliver a -> b Line(number=1)",
        "reset a b",
        "act a write",
        "deliver a -> b Disconnected()",
    ]
    prop = always(pair, resets=1)(lambda world: len(world["b"].seen) < 2)
    rows = show(check(prop, by=replay(steps)), width=200, ascii=True).splitlines()
    reset, write, notice = rows[7:10]
    assert reset.split() == ["4", "x~~~~~~~~x", "reset", "a", "b"]
    assert write.endswith("its message to b is lost")
    assert notice.endswith("loses Line")


def test_a_saved_reset_fails_again_and_is_exported(pytester, capsys):
    source = Path(wallaroo.__file__).read_text()
    pytester.makepyfile(channel=f"{source}\n(bug,) = BUGS.values()\n")
    assert main(["check", "channel.py::bug", "--by", "bfs", "--save", "traces"]) == 1
    (trace,) = map(str, Path("traces").rglob("*.trace"))
    assert "Item(value=0) on connection 2" in Path(trace).read_text()
    assert main(["replay", trace]) == 1
    for form in ("mermaid", "itf"):
        capsys.readouterr()
        main(["show", trace, "--format", form])
        assert "reset sender receiver" in capsys.readouterr().out
