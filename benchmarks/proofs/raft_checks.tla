---------------------------- MODULE raft_checks ----------------------------
(* What `proofs.py --same` adds to the model: a listing of the states, and *)
(* planted bugs. Servers are the numbers from 1 here, and Nobody is 0.     *)
EXTENDS raft

Row(s) == <<s.up, s.term, s.vote,
            [index \in DOMAIN s.log |-> <<s.log[index].term, s.log[index].command>>],
            [term \in 1 .. MaxTerm |-> term \in s.led], s.role, s.leader, s.commit,
            [j \in Servers |-> j \in s.votes], s.next, s.match>>

(* As an invariant, this prints one line for each distinct state.          *)
IsPrinted == PrintT("state " \o ToString([i \in Servers |-> Row(server[i])]))

FollowingWithoutVote(s, leader) == [AsFollower(s) EXCEPT !.leader = leader, !.vote = Nobody]

WholeLog(log, m) == Len(log)
=============================================================================
