"""What timed guided runs report about themselves."""

from benchmarks.planted.endless_retries import Asker, Echo
from happysim import Faults, Timing, World, always
from happysim.search.checked_search import CheckedSearch
from happysim.search.timing.guided_runs import GuidedRuns
from happysim.spec.scenario import Bounds


def test_the_faults_of_every_run_count_against_the_warning_of_an_unused_budget():
    world = World.of(Asker("a"), Echo("b"), faults=Faults(drops=1), timing=Timing())
    prop = always(world)(lambda world: True)
    search = CheckedSearch(prop.scenario, [prop], Bounds())
    runs = GuidedRuns(search, 1)
    for _ in range(48):
        runs.run(search.properties)
        _, _, moments = runs.last
        assert not moments or runs.seen is not None
