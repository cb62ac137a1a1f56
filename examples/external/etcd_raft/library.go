package main

import (
	"cmp"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// newNode starts the server id, of those from 1 to size, from its saved disk.
func newNode(id uint64, size int, saved disk, preVote bool) *node {
	var voters []uint64
	for i := range size {
		voters = append(voters, uint64(i+1))
	}
	storage := raft.NewMemoryStorage()
	first := pb.SnapshotMetadata{Index: firstIndex - 1, ConfState: pb.ConfState{Voters: voters}}
	check(storage.ApplySnapshot(pb.Snapshot{Metadata: first}))
	check(storage.SetHardState(pb.HardState{Term: saved.Term, Vote: saved.Vote, Commit: saved.Commit}))
	check(storage.Append(toRaft(saved.Log, firstIndex)))
	config := &raft.Config{
		ID: id, Storage: storage, Logger: logger, PreVote: preVote,
		ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 4,
	}
	raw, err := raft.NewRawNode(config)
	check(err)
	return &node{raw, id, storage}
}

func (n *node) step(from uint64, b body) {
	err := n.Step(pb.Message{
		Type: pb.MessageType(pb.MessageType_value[b.Type]), From: cmp.Or(b.From, from), To: n.id,
		Term: b.Term, LogTerm: b.LogTerm, Index: b.Index, Entries: toRaft(b.Entries, b.Index+1),
		Commit: b.Commit, Reject: b.Reject, RejectHint: b.RejectHint, Context: []byte(b.Context),
	})
	// A server without a leader drops a forwarded write, whose client then times out.
	if err != raft.ErrProposalDropped {
		check(err)
	}
}

// next takes the library's next Ready, and writes it to the storage in memory.
func (n *node) next() batch {
	ready := n.Ready()
	work := batch{changesDisk: len(ready.Entries) > 0, committed: fromRaft(ready.CommittedEntries), reads: ready.ReadStates}
	check(n.storage.Append(ready.Entries))
	if !raft.IsEmptyHardState(ready.HardState) {
		check(n.storage.SetHardState(ready.HardState))
		work.changesDisk = true
	}
	for _, m := range ready.Messages {
		b := body{
			Type: m.Type.String(), Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Entries: fromRaft(m.Entries),
			Commit: m.Commit, Reject: m.Reject, RejectHint: m.RejectHint, Context: string(m.Context),
		}
		if m.From != n.id {
			b.From = m.From
		}
		work.messages = append(work.messages, outgoing{m.To, b})
	}
	n.Advance(ready)
	return work
}

func (n *node) status() status {
	now := n.BasicStatus()
	return status{now.RaftState, now.Term, now.Lead}
}

func (n *node) disk() disk {
	hard, _, err := n.storage.InitialState()
	check(err)
	saved := disk{hard.Term, hard.Vote, hard.Commit, []entry{}}
	last, err := n.storage.LastIndex()
	check(err)
	if last >= firstIndex {
		entries, err := n.storage.Entries(firstIndex, last+1, math.MaxUint64)
		check(err)
		saved.Log = fromRaft(entries)
	}
	return saved
}

func fromRaft(entries []pb.Entry) (made []entry) {
	for _, e := range entries {
		made = append(made, entry{e.Term, string(e.Data)})
	}
	return made
}

func toRaft(entries []entry, index uint64) (made []pb.Entry) {
	for i, e := range entries {
		made = append(made, pb.Entry{Term: e.Term, Index: index + uint64(i), Data: []byte(e.Value)})
	}
	return made
}
