"""The commands on a run in which a connected object has used `schedule`."""

MODEL = """
from happysim import World, always
from happysim.sans_io import connect

class Retrier:
    def __init__(self, name, schedule):
        self.tries = 0
        schedule(1, self.retry, "b", 1)
        schedule(1, self.retry, "b", 1)

    def retry(self, peer, number):
        self.tries += 1

def one():
    return World.of(connect(Retrier)("a"))

@always(one)
def tries_once(world):
    return world["a"].impl.tries < 2
"""


def test_a_trace_names_the_timers_and_replays_but_makes_no_script(project, tmp_path):
    project.write("model.py", MODEL)
    checked = project.run("check", "model.py", "--save", "traces")
    assert "fire Retrier.retry(b,1)#2" in checked.out
    assert "happysim_scheduled" not in checked.out
    (trace,) = tmp_path.glob("traces/**/*.trace")
    assert "Broken" in project.run("replay", str(trace)).out
    refused = project.run("show", str(trace), "--format", "python")
    assert "takes `schedule`, which a script lacks" in refused.err
