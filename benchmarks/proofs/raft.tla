-------------------------------- MODULE raft --------------------------------
(* happysim's RaftNode.basic without a no-op, from a cold start.           *)
(*                                                                         *)
(* The network is a set: a message stays once sent, so it may arrive late, *)
(* often or never. Each server in Writers has a client with one command,   *)
(* which is named after that server. Clients and their responses affect no *)
(* invariant, so they are left out, as are all fields that follow from the *)
(* others: the timers, the state machine and the sessions.                 *)
EXTENDS Naturals, Sequences, FiniteSets, TLC
CONSTANTS Servers, Writers, Nobody, MaxTerm, MaxCrashes
VARIABLES server, messages, crashes

Symmetry == Permutations(Writers) \cup Permutations(Servers \ Writers)

Min(a, b) == IF a < b THEN a ELSE b
Max(a, b) == IF a < b THEN b ELSE a
IsMajority(some) == 2 * Cardinality(some) > Cardinality(Servers)
TermAt(log, index) == IF index = 0 THEN 0 ELSE log[index].term
Agrees(log, index, term) == index <= Len(log) /\ TermAt(log, index) = term
Zeros == [j \in Servers |-> 0]

(* term, vote and log are durable. led is a history variable: the terms    *)
(* in which this server was elected.                                       *)
Fresh == [up |-> TRUE, term |-> 0, vote |-> Nobody, log |-> <<>>, led |-> {},
          role |-> "follower", leader |-> Nobody, commit |-> 0,
          votes |-> {}, next |-> Zeros, match |-> Zeros]

Init ==
  /\ server = [i \in Servers |-> Fresh]
  /\ messages = {}
  /\ crashes = 0

(* Server i goes to the state s, and sends the set of messages sent.       *)
Step(i, s, sent) ==
  /\ server' = [server EXCEPT ![i] = s]
  /\ messages' = messages \cup sent
  /\ UNCHANGED crashes

(* ------------------------------- terms --------------------------------- *)

AsFollower(s) == [s EXCEPT !.role = "follower", !.leader = Nobody,
                           !.votes = {}, !.next = Zeros, !.match = Zeros]

InTerm(s, term) ==
  IF term > s.term THEN [AsFollower(s) EXCEPT !.term = term, !.vote = Nobody] ELSE s

NewerTerm(m, s) == [type |-> "NewerTerm", from |-> m.to, to |-> m.from, term |-> s.term]

(* ---------------------------- replication ------------------------------ *)

AppendEntries(i, s, j) ==
  [type |-> "AppendEntries", from |-> i, to |-> j, term |-> s.term,
   prevIndex |-> s.next[j] - 1, prevTerm |-> TermAt(s.log, s.next[j] - 1),
   entries |-> SubSeq(s.log, s.next[j], Len(s.log)), commit |-> s.commit]

Replicate(i, s) == {AppendEntries(i, s, j) : j \in Servers \ {i}}

Committing(i, s) ==
  LET IsHeld(index) == IsMajority({j \in Servers : j = i \/ s.match[j] >= index})
      held == {index \in s.commit + 1 .. Len(s.log) : IsHeld(index)}
      last == s.commit + Cardinality(held)
  IN IF held # {} /\ s.log[last].term = s.term THEN [s EXCEPT !.commit = last] ELSE s

Heartbeat(i) ==
  /\ server[i].role = "leader"
  /\ Step(i, server[i], Replicate(i, server[i]))

Write(i) ==
  /\ server[i].role = "leader"
  /\ \A index \in DOMAIN server[i].log : server[i].log[index].command # i
  /\ LET s == [server[i] EXCEPT !.log = Append(@, [term |-> server[i].term, command |-> i])]
     IN Step(i, Committing(i, s), Replicate(i, s))

Following(s, leader) == [AsFollower(s) EXCEPT !.leader = leader]

HasAll(log, m) == \A k \in DOMAIN m.entries : Agrees(log, m.prevIndex + k, m.entries[k].term)

Merged(log, m) ==
  IF HasAll(log, m) THEN log ELSE SubSeq(log, 1, m.prevIndex) \o m.entries

Matched(log, m) == m.prevIndex + Len(m.entries)

Refusal(m, s) ==
  LET isShort == m.prevIndex > Len(s.log)
      conflict == IF isShort THEN 0 ELSE s.log[m.prevIndex].term
      before == {index \in DOMAIN s.log : isShort \/ s.log[index].term < conflict}
  IN [type |-> "Refusal", from |-> m.to, to |-> m.from, term |-> s.term,
      index |-> m.prevIndex, conflictTerm |-> conflict, firstIndex |-> Cardinality(before) + 1]

OnAppendEntries(m, s) ==
  IF m.term < s.term THEN Step(m.to, s, {NewerTerm(m, s)})
  ELSE IF ~Agrees(s.log, m.prevIndex, m.prevTerm)
  THEN Step(m.to, Following(s, m.from), {Refusal(m, s)})
  ELSE LET log == Merged(s.log, m)
           commit == Max(s.commit, Min(m.commit, m.prevIndex + Len(m.entries)))
       IN Step(m.to, [Following(s, m.from) EXCEPT !.log = log, !.commit = commit],
               {[type |-> "Reply", from |-> m.to, to |-> m.from, term |-> s.term,
                 index |-> Matched(log, m)]})

(* A response never has a later term than the request that it answers.     *)
IsAnswer(m, s) == s.role = "leader" /\ m.term = s.term

OnReply(m, s) ==
  /\ IsAnswer(m, s)
  /\ LET advanced == [s EXCEPT !.next[m.from] = Max(@, m.index + 1)]
     IN IF m.index > s.match[m.from]
        THEN Step(m.to, Committing(m.to, [advanced EXCEPT !.match[m.from] = m.index]), {})
        ELSE advanced # s /\ Step(m.to, advanced, {})

OnRefusal(m, s) ==
  /\ IsAnswer(m, s)
  /\ s.next[m.from] = m.index + 1
  /\ LET same == {index \in DOMAIN s.log : s.log[index].term = m.conflictTerm}
         shared == IF same = {} THEN m.firstIndex - 1
                   ELSE CHOOSE index \in same : index + 1 \notin same
         lowered == [s EXCEPT !.next[m.from] = Min(shared, m.index - 1) + 1]
     IN Step(m.to, lowered, {AppendEntries(m.to, lowered, m.from)})

(* ----------------------------- elections ------------------------------- *)

(* The candidate i in the state s sends sent, and leads if it has won.     *)
Tally(i, s, sent) ==
  IF IsMajority(s.votes)
  THEN LET leading == [s EXCEPT !.role = "leader", !.leader = i, !.votes = {},
                                !.led = @ \cup {s.term},
                                !.next = [j \in Servers |-> IF j = i THEN 0 ELSE Len(s.log) + 1]]
       IN Step(i, leading, sent \cup Replicate(i, leading))
  ELSE Step(i, s, sent)

Timeout(i) ==
  /\ server[i].up /\ server[i].role # "leader" /\ server[i].term < MaxTerm
  /\ LET s == [server[i] EXCEPT !.term = @ + 1, !.vote = i, !.role = "candidate",
                                !.leader = Nobody, !.votes = {i}]
     IN Tally(i, s, {[type |-> "RequestVote", from |-> i, to |-> j, term |-> s.term,
                      lastIndex |-> Len(s.log), lastTerm |-> TermAt(s.log, Len(s.log))]
                     : j \in Servers \ {i}})

IsUpToDate(m, log) ==
  \/ m.lastTerm > TermAt(log, Len(log))
  \/ m.lastTerm = TermAt(log, Len(log)) /\ m.lastIndex >= Len(log)

OnRequestVote(m, s) ==
  IF m.term < s.term THEN Step(m.to, s, {NewerTerm(m, s)})
  ELSE IF s.vote \in {Nobody, m.from} /\ IsUpToDate(m, s.log)
  THEN Step(m.to, [s EXCEPT !.vote = m.from],
            {[type |-> "Vote", from |-> m.to, to |-> m.from, term |-> s.term]})
  ELSE m.term > server[m.to].term /\ Step(m.to, s, {})

OnVote(m, s) ==
  /\ s.role = "candidate" /\ m.term = s.term /\ m.from \notin s.votes
  /\ Tally(m.to, [s EXCEPT !.votes = @ \cup {m.from}], {})

OnNewerTerm(m, s) == m.term > s.term /\ Step(m.to, InTerm(s, m.term), {})

Receive(m) ==
  LET s == server[m.to]
  IN /\ s.up
     /\ CASE m.type = "AppendEntries" -> OnAppendEntries(m, InTerm(s, m.term))
          [] m.type = "RequestVote" -> OnRequestVote(m, InTerm(s, m.term))
          [] m.type = "Reply" -> OnReply(m, s)
          [] m.type = "Vote" -> OnVote(m, s)
          [] m.type = "NewerTerm" -> OnNewerTerm(m, s)
          [] m.type = "Refusal" -> OnRefusal(m, s)

(* ------------------------------ crashes -------------------------------- *)

CrashIn(i, s) ==
  /\ server' = [server EXCEPT ![i] = [AsFollower(s) EXCEPT !.up = FALSE, !.commit = 0]]
  /\ crashes' = crashes + 1
  /\ UNCHANGED messages

(* A handler syncs a new term first, and then its vote or its log. A crash *)
(* between the two leaves a disk that no crash between handlers leaves.    *)
SyncsTwice(m, s) ==
  /\ m.term > s.term
  /\ CASE m.type = "RequestVote" -> IsUpToDate(m, s.log)
       [] m.type = "AppendEntries" -> Agrees(s.log, m.prevIndex, m.prevTerm) /\ ~HasAll(s.log, m)
       [] OTHER -> FALSE

Crash ==
  /\ crashes < MaxCrashes
  /\ \/ \E i \in Servers : server[i].up /\ CrashIn(i, server[i])
     \/ \E m \in messages : /\ server[m.to].up /\ SyncsTwice(m, server[m.to])
                            /\ CrashIn(m.to, InTerm(server[m.to], m.term))

Restart(i) == ~server[i].up /\ Step(i, [server[i] EXCEPT !.up = TRUE], {})

Next ==
  \/ \E i \in Servers : Timeout(i) \/ Heartbeat(i) \/ Restart(i)
  \/ \E i \in Writers : Write(i)
  \/ \E m \in messages : Receive(m)
  \/ Crash

(* ----------------------------- invariants ------------------------------ *)

SameUpTo(one, other, index) ==
  /\ index <= Len(one) /\ index <= Len(other)
  /\ \A k \in 1 .. index : one[k] = other[k]

SingleLeaderPerTerm == \A i, j \in Servers : i = j \/ server[i].led \cap server[j].led = {}

LogMatching ==
  \A i \in Servers : \A index \in DOMAIN server[i].log : \A j \in Servers \ {i} :
    Agrees(server[j].log, index, server[i].log[index].term)
      => SameUpTo(server[i].log, server[j].log, index)

Committers == {i \in Servers : server[i].commit > 0}

LeaderCompleteness ==
  \A i \in Committers : \A j \in Servers :
    server[j].role = "leader" /\ server[j].term >= server[i].term
      => SameUpTo(server[i].log, server[j].log, server[i].commit)

StateMachineSafety ==
  \A i, j \in Committers :
    SameUpTo(server[i].log, server[j].log, Min(server[i].commit, server[j].commit))

CommittedOnMajority ==
  \A i \in Committers :
    IsMajority({j \in Servers : SameUpTo(server[i].log, server[j].log, server[i].commit)})
=============================================================================
