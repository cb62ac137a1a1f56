"""For `nights.py`: the suites of ten classes with one bug each."""

from happysim import suites
from properties.chain.bugs import safety as chain
from properties.election.bugs import safety as election
from properties.multi_paxos.bugs import safety as multi_paxos
from properties.paxos.bugs import safety as paxos
from properties.primary_backup.bugs import safety as primary_backup
from properties.raft.bugs import safety as raft

raft_forgets_its_vote = suites.raft(raft.ForgetsItsVote)
raft_confirms_its_whole_log = suites.raft(raft.ConfirmsItsWholeLog)
raft_answers_by_index = suites.raft(raft.AnswersByIndex)
paxos_proposes_again = suites.paxos(paxos.ProposesAgain)
paxos_counts_late_answers = suites.paxos(paxos.CountsLateAnswers)
multi_paxos_counts_answers = suites.multi_paxos(multi_paxos.CountsAnswers)
multi_paxos_ignores_reports = suites.multi_paxos(multi_paxos.IgnoresReports)
election_trusts_its_leader = suites.election(election.TrustsItsLeader)
chain_applies_out_of_order = suites.chain(chain.AppliesInOrderOfArrival)
primary_answers_at_once = suites.primary_backup(primary_backup.AnswersAtOnce)
