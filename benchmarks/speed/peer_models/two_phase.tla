----------------------------- MODULE two_phase -----------------------------
(* Two-phase commit as the other tools have it. Messages stay once sent,   *)
(* and a step that changes nothing is left out.                            *)
EXTENDS Naturals
CONSTANT managers
VARIABLES rm, tm, noted, prepared, decisions

every == 1..managers

Init ==
  /\ rm = [i \in every |-> "working"]
  /\ tm = "init"
  /\ noted = {}
  /\ prepared = {}
  /\ decisions = {}

Decides(as) ==
  /\ tm = "init"
  /\ tm' = as
  /\ decisions' = {as}
  /\ UNCHANGED <<rm, noted, prepared>>

Notes(i) ==
  /\ tm = "init" /\ i \in prepared \ noted
  /\ noted' = noted \cup {i}
  /\ UNCHANGED <<rm, tm, prepared, decisions>>

Prepares(i) ==
  /\ rm[i] = "working"
  /\ rm' = [rm EXCEPT ![i] = "prepared"]
  /\ prepared' = prepared \cup {i}
  /\ UNCHANGED <<tm, noted, decisions>>

ChoosesToAbort(i) ==
  /\ rm[i] = "working"
  /\ rm' = [rm EXCEPT ![i] = "aborted"]
  /\ UNCHANGED <<tm, noted, prepared, decisions>>

Hears(i) ==
  \E decision \in decisions :
    /\ rm[i] /= decision
    /\ rm' = [rm EXCEPT ![i] = decision]
    /\ UNCHANGED <<tm, noted, prepared, decisions>>

Next ==
  \/ noted = every /\ Decides("committed")
  \/ Decides("aborted")
  \/ \E i \in every : Notes(i) \/ Prepares(i) \/ ChoosesToAbort(i) \/ Hears(i)

Agree == ~ \E i, j \in every : rm[i] = "aborted" /\ rm[j] = "committed"
============================================================================
