// Replaces the example's library.go for v3.7, whose messages hold pointers and binary contexts.
package main

import (
	"cmp"
	"encoding/hex"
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
	first := &pb.SnapshotMetadata{Index: new(uint64(firstIndex - 1)), ConfState: &pb.ConfState{Voters: voters}}
	check(storage.ApplySnapshot(&pb.Snapshot{Metadata: first}))
	check(storage.SetHardState(&pb.HardState{Term: &saved.Term, Vote: &saved.Vote, Commit: &saved.Commit}))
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
	context, err := hex.DecodeString(b.Context)
	check(err)
	err = n.Step(&pb.Message{
		Type: pb.MessageType(pb.MessageType_value[b.Type]).Enum(), From: new(cmp.Or(b.From, from)), To: &n.id,
		Term: &b.Term, LogTerm: &b.LogTerm, Index: &b.Index, Entries: toRaft(b.Entries, b.Index+1),
		Commit: &b.Commit, Reject: &b.Reject, RejectHint: &b.RejectHint, Context: context,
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
			Type: m.GetType().String(), Term: m.GetTerm(), LogTerm: m.GetLogTerm(), Index: m.GetIndex(), Entries: fromRaft(m.Entries),
			Commit: m.GetCommit(), Reject: m.GetReject(), RejectHint: m.GetRejectHint(), Context: hex.EncodeToString(m.Context),
		}
		if m.GetFrom() != n.id {
			b.From = m.GetFrom()
		}
		work.messages = append(work.messages, outgoing{m.GetTo(), b})
	}
	n.Advance(ready)
	return work
}

func (n *node) status() status {
	now := n.BasicStatus()
	return status{now.RaftState, now.GetTerm(), now.Lead}
}

func (n *node) disk() disk {
	hard, _, err := n.storage.InitialState()
	check(err)
	saved := disk{hard.GetTerm(), hard.GetVote(), hard.GetCommit(), []entry{}}
	last, err := n.storage.LastIndex()
	check(err)
	if last >= firstIndex {
		entries, err := n.storage.Entries(firstIndex, last+1, math.MaxUint64)
		check(err)
		saved.Log = fromRaft(entries)
	}
	return saved
}

func fromRaft(entries []*pb.Entry) (made []entry) {
	for _, e := range entries {
		made = append(made, entry{e.GetTerm(), string(e.Data)})
	}
	return made
}

func toRaft(entries []entry, index uint64) (made []*pb.Entry) {
	for i, e := range entries {
		made = append(made, &pb.Entry{Term: &e.Term, Index: new(index + uint64(i)), Data: []byte(e.Value)})
	}
	return made
}
