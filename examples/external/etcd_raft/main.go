// An adapter that lets happysim check go.etcd.io/raft. It drives a RawNode by JSON lines.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"runtime"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// The first three bound the state space.
var (
	terms      = flag.Uint64("terms", 1, "start no election beyond this term")
	proposals  = flag.Int("proposals", 0, "a leader proposes until its log has this many values")
	heartbeats = flag.Int("heartbeats", 0, "send this many heartbeats between restarts")
	sendFirst  = flag.Bool("send-before-persist", false, "plant a bug: send, then write to disk")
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

// body has the fields of pb.Message that are used without snapshots and read indexes.
type body struct {
	Type       string  `json:"type"`
	Term       uint64  `json:"term,omitempty"`
	LogTerm    uint64  `json:"logTerm,omitempty"`
	Index      uint64  `json:"index,omitempty"`
	Entries    []entry `json:"entries,omitempty"`
	Commit     uint64  `json:"commit,omitempty"`
	Reject     bool    `json:"reject,omitempty"`
	RejectHint uint64  `json:"rejectHint,omitempty"`
}

type event struct {
	Do, Node, Name, Src string
	Nodes               []string
	Disk                disk
	Body                body
}

type message struct {
	Dest string `json:"dest"`
	Body body   `json:"body"`
}

type done struct {
	Done bool `json:"done"`
	View struct {
		Role string `json:"role"`
		Term uint64 `json:"term"`
	} `json:"view"`
	Timers map[string][2]float64 `json:"timers"`
	Reset  []string              `json:"reset,omitempty"`
	Key    []byte                `json:"key"`
}

// server is all the state of this process, so its digest is a complete key.
type server struct {
	names      []string
	node       *raft.RawNode
	storage    *raft.MemoryStorage
	heartbeats int
}

var (
	stdout  = bufio.NewWriterSize(os.Stdout, 1<<16)
	encoder = json.NewEncoder(stdout)
)

func main() {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	var s *server
	for stdin := bufio.NewReaderSize(os.Stdin, 1<<16); ; {
		line, err := stdin.ReadBytes('\n')
		if err == io.EOF {
			return
		}
		var e event
		check(json.Unmarshal(line, &e))
		if e.Do == "start" {
			s = start(e)
		} else {
			s.handle(e)
		}
		s.drain()
		check(encoder.Encode(s.report(e)))
		// A replay sends many lines at once, and one flush answers them all.
		if stdin.Buffered() == 0 {
			check(stdout.Flush())
		}
	}
}

func start(e event) *server {
	s := &server{names: e.Nodes, storage: raft.NewMemoryStorage()}
	configuration := pb.SnapshotMetadata{Index: firstIndex - 1}
	for _, name := range e.Nodes {
		configuration.ConfState.Voters = append(configuration.ConfState.Voters, s.id(name))
	}
	check(s.storage.ApplySnapshot(pb.Snapshot{Metadata: configuration}))
	check(s.storage.SetHardState(pb.HardState{Term: e.Disk.Term, Vote: e.Disk.Vote, Commit: e.Disk.Commit}))
	check(s.storage.Append(toRaft(e.Disk.Log, firstIndex)))
	var err error
	s.node, err = raft.NewRawNode(&raft.Config{
		ID: s.id(e.Node), Storage: s.storage, Logger: logger,
		ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 4,
	})
	check(err)
	return s
}

func (s *server) handle(e event) {
	switch e.Name {
	case "election":
		check(s.node.Campaign()) // Tick would draw its timeout from crypto/rand.
	case "heartbeat":
		s.heartbeats++
		s.node.Tick()
	case "propose":
		check(s.node.Propose(fmt.Appendf(nil, "%s-%d", s.names[s.node.BasicStatus().ID-1], s.values())))
	default:
		b := e.Body
		check(s.node.Step(pb.Message{
			Type: pb.MessageType(pb.MessageType_value[b.Type]), From: s.id(e.Src), To: s.node.BasicStatus().ID,
			Term: b.Term, LogTerm: b.LogTerm, Index: b.Index, Entries: toRaft(b.Entries, b.Index+1),
			Commit: b.Commit, Reject: b.Reject, RejectHint: b.RejectHint,
		}))
	}
}

// drain is the loop that every user of the library writes. The order of the lines that it prints
// tells happysim what a crash can separate.
func (s *server) drain() {
	for s.node.HasReady() {
		ready := s.node.Ready()
		if *sendFirst {
			s.send(ready)
			s.persist(ready)
		} else {
			s.persist(ready)
			s.send(ready)
		}
		s.node.Advance(ready)
	}
}

func (s *server) persist(ready raft.Ready) {
	if !raft.IsEmptyHardState(ready.HardState) {
		check(s.storage.SetHardState(ready.HardState))
	} else if len(ready.Entries) == 0 {
		return
	}
	check(s.storage.Append(ready.Entries))
	hard, _, err := s.storage.InitialState()
	check(err)
	check(encoder.Encode(map[string]disk{"disk": {hard.Term, hard.Vote, hard.Commit, s.log()}}))
}

func (s *server) send(ready raft.Ready) {
	for _, m := range ready.Messages {
		b := body{m.Type.String(), m.Term, m.LogTerm, m.Index, fromRaft(m.Entries), m.Commit, m.Reject, m.RejectHint}
		check(encoder.Encode(message{s.names[m.To-1], b}))
	}
}

func (s *server) report(e event) done {
	status := s.node.BasicStatus()
	d := done{Done: true, Timers: map[string][2]float64{}, Key: digest(s)}
	d.View.Role, d.View.Term = status.RaftState.String()[len("State"):], status.Term
	if status.RaftState == raft.StateLeader {
		if s.heartbeats < *heartbeats {
			d.Timers["heartbeat"] = [2]float64{0.1, 0.1}
		}
		if s.values() < *proposals {
			d.Timers["propose"] = [2]float64{0, 1}
		}
	} else if status.Term < *terms {
		d.Timers["election"] = [2]float64{1, 2}
		if e.Src != "" && s.id(e.Src) == status.Lead {
			d.Reset = []string{"election"}
		}
	}
	return d
}

func (s *server) id(name string) uint64 { return uint64(slices.Index(s.names, name) + 1) }

func (s *server) log() []entry {
	last, err := s.storage.LastIndex()
	check(err)
	if last < firstIndex {
		return []entry{}
	}
	entries, err := s.storage.Entries(firstIndex, last+1, math.MaxUint64)
	check(err)
	return fromRaft(entries)
}

// values counts the log's entries, without the empty one that each new leader appends.
func (s *server) values() int {
	return len(slices.DeleteFunc(s.log(), func(e entry) bool { return e.Value == "" }))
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

// quiet keeps warnings and panics, which go to stderr.
type quiet struct{ *raft.DefaultLogger }

func (quiet) Infof(string, ...any) {}

var logger = quiet{&raft.DefaultLogger{Logger: log.New(os.Stderr, "", 0)}}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
