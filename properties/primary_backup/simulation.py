"""Primary-backup makes progress although a link between two servers is permanently cut."""

from __future__ import annotations

from happysim import (
    World,
    bounded,
    eventually,
    simulated,
)
from happysim.protocols.primary_backup import (
    ClientRequest,
    PrimaryBackupServer,
    ViewService,
    first_view,
)
from happysim.suites.counters import (
    Counters,
    counter_clients,
)
from happysim.suites.names import server_names
from happysim.suites.protocols.chain_and_primary_backup import progress
from properties.support.worlds import lan_without


@bounded(by=simulated(seed=1, runs=6, until=30.0), unknown_passes=True)
def a_link_is_cut(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer,
    size: int = 3,
    cut: tuple[str, ...] = ("n1 n2",),
) -> World:
    """The links in `cut` are down permanently. All other links work."""
    names = server_names(size)
    network = lan_without(*cut)
    servers = [kind(name, first_view(*names), machine=Counters()) for name in names]
    counting = counter_clients((ClientRequest, ClientRequest), names, 2, 1.0, 5.0)
    return World.of(*servers, ViewService("views", names), *counting, network=network)


progress_with_a_cut_link = eventually(a_link_is_cut)(progress)
progress_with_one_of_two = progress_with_a_cut_link.over(a_link_is_cut, size=2)
progress_with_an_isolated_primary = progress_with_a_cut_link.over(
    a_link_is_cut, cut=("n1 n2", "n1 n3")
)
