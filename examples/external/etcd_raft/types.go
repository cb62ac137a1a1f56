package main

import (
	"log"
	"os"

	"go.etcd.io/raft/v3"
)

// Index 1 is a snapshot that holds the configuration.
const firstIndex = 2

type entry struct {
	Term  uint64 `json:"term"`
	Value string `json:"value,omitempty"`
}

type disk struct {
	Term   uint64  `json:"term"`
	Vote   uint64  `json:"vote"`
	Commit uint64  `json:"commit"`
	Log    []entry `json:"log"`
}

// A body is a client's request, or a pb.Message other than a snapshot.
type body struct {
	Type  string `json:"type"`
	MsgID int    `json:"msg_id,omitempty"`
	Value string `json:"value,omitempty"`

	Term       uint64  `json:"term,omitempty"`
	LogTerm    uint64  `json:"logTerm,omitempty"`
	Index      uint64  `json:"index,omitempty"`
	Entries    []entry `json:"entries,omitempty"`
	Commit     uint64  `json:"commit,omitempty"`
	Reject     bool    `json:"reject,omitempty"`
	RejectHint uint64  `json:"rejectHint,omitempty"`
	Context    string  `json:"context,omitempty"`
	// The first sender of a request that is forwarded twice.
	From uint64 `json:"from,omitempty"`
}

type outgoing struct {
	to   uint64
	body body
}

// A batch is a raft.Ready in these types.
type batch struct {
	changesDisk bool
	messages    []outgoing
	committed   []entry
	reads       []raft.ReadState
}

type status struct {
	role         raft.StateType
	term, leader uint64
}

type node struct {
	*raft.RawNode
	id      uint64
	storage *raft.MemoryStorage
}

// quiet keeps warnings and panics, which go to stderr.
type quiet struct{ *raft.DefaultLogger }

func (quiet) Infof(string, ...any) {}

var logger = quiet{&raft.DefaultLogger{Logger: log.New(os.Stderr, "", 0)}}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
