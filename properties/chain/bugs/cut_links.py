"""Buggy variants of chain replication that mishandle a cut link between two servers."""

from __future__ import annotations

from happysim import ChainServer, Host
from happysim.protocols.links import Reached, TryLink
from properties.chain import cut_links
from properties.chain.bugs import safety as chain
from properties.support.sizes import slow
from properties.support.variants import breaks


class TriesNoLink(ChainServer):
    """Reports that a link has healed without testing it."""

    def try_link(self, host: Host, master: str, request: TryLink) -> None:
        host.reply(Reached(request.server))


the_chain_stalls = slow(breaks(cut_links.the_command_is_done_meanwhile, kind=chain.NeverComplains))
the_other_is_put_back_early = slow(
    breaks(cut_links.the_other_stays_out_meanwhile, kind=TriesNoLink)
)
