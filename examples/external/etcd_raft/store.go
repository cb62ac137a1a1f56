package main

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
)

var (
	preVote     = flag.Bool("pre-vote", false, "start each election with a pre-vote")
	repeatReads = flag.Bool("repeat-reads", false, "repeat a slow ReadIndex, with the same context")
	sendFirst   = flag.Bool("send-before-persist", false, "plant a bug: send, then write to disk")

	// For an exhaustive search.
	keys       = flag.Bool("keys", false, "report a hash of each state")
	terms      = flag.Uint64("terms", math.MaxUint64, "start no election beyond this term")
	heartbeats = flag.Int("heartbeats", math.MaxInt, "send this many heartbeats between restarts")
	proposals  = flag.Int("proposals", 0, "a leader proposes until its log has this many values")
)

// Maelstrom's error code for a request that has had no effect.
const temporarilyUnavailable = 11

// A call is a client's request that has no response yet.
type call struct {
	client string
	msgID  int
	isRead bool
	// The call is answered once this index is applied. It is 0 while that is unknown.
	index uint64
}

func (c call) id() string { return fmt.Sprintf("%s.%d", c.client, c.msgID) }

func (c call) awaitsReadIndex() bool { return c.isRead && c.index == 0 }

// server is all the state of this process, so its digest is a complete key.
type server struct {
	names      []string
	node       *node
	value      *string
	applied    uint64
	calls      []call
	heartbeats int
}

func (s *server) handle(e event) {
	switch {
	case e.Do == "start":
		*s = server{names: e.Nodes, applied: firstIndex - 1}
		s.node = newNode(s.id(e.Node), len(e.Nodes), e.Disk, *preVote)
	case e.Do == "timer":
		s.fire(e.Name)
	case slices.Contains(s.names, e.Src):
		s.node.step(s.id(e.Src), e.Body)
	default:
		s.serve(e.Src, e.Body)
	}
}

func (s *server) fire(timer string) {
	switch timer {
	case "election":
		check(s.node.Campaign()) // Tick would draw its timeout from crypto/rand.
	case "heartbeat":
		s.heartbeats++
		s.node.Tick()
	case "propose":
		check(s.node.Propose(fmt.Appendf(nil, "%s-%d", s.names[s.node.id-1], s.values())))
	case "repeat":
		for _, c := range s.calls {
			if c.awaitsReadIndex() {
				s.node.ReadIndex([]byte(c.id()))
			}
		}
	}
}

// serve starts a read or a write. At a follower, the library forwards both to the leader.
func (s *server) serve(client string, request body) {
	if s.node.status().leader == 0 {
		printLine(message{client, map[string]any{
			"in_reply_to": request.MsgID, "type": "error", "code": temporarilyUnavailable,
		}})
		return
	}
	c := call{client: client, msgID: request.MsgID, isRead: request.Type == "read"}
	s.calls = append(s.calls, c)
	if c.isRead {
		s.node.ReadIndex([]byte(c.id()))
	} else {
		check(s.node.Propose([]byte(c.id() + "=" + request.Value)))
	}
}

// drain is the loop that every user of the library writes. The order of the lines that it prints
// tells happysim what a crash can separate.
func (s *server) drain() {
	for s.node.HasReady() {
		work := s.node.next()
		if *sendFirst {
			s.send(work)
			s.persist(work)
		} else {
			s.persist(work)
			s.send(work)
		}
		s.apply(work)
		s.respond()
	}
}

func (s *server) persist(work batch) {
	if work.changesDisk {
		printLine(map[string]disk{"disk": s.node.disk()})
	}
}

func (s *server) send(work batch) {
	for _, m := range work.messages {
		printLine(message{s.names[m.to-1], m.body})
	}
}

func (s *server) apply(work batch) {
	for _, e := range work.committed {
		s.applied++
		if id, value, isWrite := strings.Cut(e.Value, "="); isWrite {
			s.value = &value
			s.setIndex(id, s.applied)
		}
	}
	for _, read := range work.reads {
		s.setIndex(string(read.RequestCtx), read.Index)
	}
}

func (s *server) setIndex(id string, index uint64) {
	for i, c := range s.calls {
		if c.index == 0 && c.id() == id {
			s.calls[i].index = index
		}
	}
}

func (s *server) respond() {
	var waiting []call
	for _, c := range s.calls {
		if c.index == 0 || c.index > s.applied {
			waiting = append(waiting, c)
			continue
		}
		response := map[string]any{"in_reply_to": c.msgID}
		if c.isRead {
			response["value"] = s.value
		}
		printLine(message{c.client, response})
	}
	s.calls = waiting
}

func (s *server) report(e event) done {
	now := s.node.status()
	role := strings.TrimPrefix(now.role.String(), "State")
	d := done{Done: true, View: view{role, now.term, s.value}, Timers: map[string][2]float64{}}
	if *keys {
		d.Key = digest(s)
	}
	if *repeatReads && slices.ContainsFunc(s.calls, call.awaitsReadIndex) {
		d.Timers["repeat"] = [2]float64{0.5, 0.5}
	}
	if role == "Leader" {
		if s.heartbeats < *heartbeats {
			d.Timers["heartbeat"] = [2]float64{0.25, 0.25}
		}
		if *proposals > 0 && s.values() < *proposals {
			d.Timers["propose"] = [2]float64{0, 1}
		}
	} else if now.term < *terms {
		d.Timers["election"] = [2]float64{1, 2}
		isLeaderAlive := e.Body.Type == "MsgHeartbeat" || e.Body.Type == "MsgApp"
		if isLeaderAlive && s.id(e.Src) == now.leader {
			d.Reset = []string{"election"}
		}
	}
	return d
}

func (s *server) id(name string) uint64 { return uint64(slices.Index(s.names, name) + 1) }

// values counts the log's entries, without the empty one that each new leader appends.
func (s *server) values() int {
	return len(slices.DeleteFunc(s.node.disk().Log, func(e entry) bool { return e.Value == "" }))
}
