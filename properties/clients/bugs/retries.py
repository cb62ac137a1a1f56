"""Buggy variants of cluster clients and of a store, with one bug each."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import ClusterClient, CRDTStore, Host, World, bounded, must_break
from happysim.protocols.cluster_client import next_server
from happysim.protocols.requests import ClientRequest
from properties.clients.retries import (
    RANDOM_FAULTS,
    a_client_reads_each_of_its_increments_once,
    counting_everywhere,
    counting_up,
    each_command_takes_effect_once,
    redirects_are_bounded,
    sent_to_the_old_primary,
)
from properties.support.sizes import slow


class ForgetsToNumber(ClusterClient):
    """Sends no serial, so a retry counts as a new command."""

    def numbered(self, command: Any) -> ClientRequest:
        return ClientRequest(command)


@bounded(by=replace(RANDOM_FAULTS, runs=200))
def counting_until_it_goes_wrong(
    client: type[ClusterClient] = ForgetsToNumber, size: int = 3
) -> World:
    """A client increments a counter, in enough runs to lose the response to an applied command."""
    return counting_up(client=client, size=size)


a_repeated_command_counts_twice = slow(
    must_break(each_command_takes_effect_once.over(counting_until_it_goes_wrong))
)


class GoesWhereItIsSent(ClusterClient):
    """Follows redirects forever, however often they fail."""

    def next_after(self, answer: Any) -> str:
        return next_server(self.servers, self.leader, answer)


two_servers_redirect_forever = slow(
    must_break(redirects_are_bounded.over(sent_to_the_old_primary, client=GoesWhereItIsSent))
)


class GoesByTheCall(CRDTStore):
    """Ignores serial numbers, so it detects a duplicated message but not a client's retry."""

    def serve_numbered(self, host: Host, client: str, request: ClientRequest) -> None:
        super().serve_numbered(host, client, ClientRequest(request.command))


@bounded(by=replace(RANDOM_FAULTS, runs=200))
def counting_everywhere_until_it_goes_wrong(size: int = 3) -> World:
    return counting_everywhere(GoesByTheCall, size)


a_repeated_increment_counts_twice = slow(
    must_break(
        a_client_reads_each_of_its_increments_once.over(counting_everywhere_until_it_goes_wrong)
    )
)
