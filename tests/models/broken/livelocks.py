"""Six protocols that can livelock."""

from __future__ import annotations

from happysim import must_break
from properties.support.sizes import slow
from tests.models import livelocks as sound

overtaken = must_break(sound.a_waiter_gets_the_lock.over(sound.workers, queues=False))
token_lost = must_break(sound.the_token_comes.over(sound.ring, regenerates=False))
token_lost_for_good = must_break(sound.the_token_can_still_come.over(sound.ring, regenerates=False))
answer_lost = must_break(sound.all_is_acknowledged.over(sound.lossy_link, repeats=False))
backing_off_in_step = must_break(sound.one_commits.over(sound.transactions, in_order=False))
split_vote = must_break(sound.somebody_leads.over(sound.election, gives_way=False))
outbidding = slow(must_break(sound.one_wins.over(sound.proposers, gives_way=False)))
