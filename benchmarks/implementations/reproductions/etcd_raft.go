// Shows four bugs of etcd's Raft by plain calls of three RawNodes, and prints those that it saw.
//
// `python -m benchmarks.implementations.etcd_releases --reproduce` builds it for each release, with types.go and
// library.go from examples/external/etcd_raft.
package main

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
)

type packet struct {
	from uint64
	outgoing
}

type cluster struct {
	nodes    map[uint64]*node
	inFlight []packet
	// By the context of a read: the index at which the library lets it be served.
	readIndex map[string]uint64
}

// newCluster returns three servers, of which the first leads.
func newCluster(preVote bool) *cluster {
	c := &cluster{nodes: map[uint64]*node{}, readIndex: map[string]uint64{}}
	for id := uint64(1); id <= 3; id++ {
		c.nodes[id] = newNode(id, 3, disk{}, preVote)
	}
	c.campaign(1, func(packet) bool { return true })
	return c
}

// deliver delivers messages until no allowed one is left. The others stay in flight.
func (c *cluster) deliver(isAllowed func(packet) bool) {
	for {
		for id := uint64(1); id <= 3; id++ {
			c.drain(c.nodes[id])
		}
		i := slices.IndexFunc(c.inFlight, isAllowed)
		if i < 0 {
			return
		}
		p := c.inFlight[i]
		c.inFlight = slices.Delete(c.inFlight, i, i+1)
		c.nodes[p.to].step(p.from, p.body)
	}
}

func (c *cluster) drain(n *node) {
	for n.HasReady() {
		work := n.next()
		for _, m := range work.messages {
			c.inFlight = append(c.inFlight, packet{n.id, m})
		}
		for _, read := range work.reads {
			c.readIndex[string(read.RequestCtx)] = read.Index
		}
	}
}

func (c *cluster) campaign(id uint64, isAllowed func(packet) bool) {
	check(c.nodes[id].Campaign())
	c.deliver(isAllowed)
}

// write proposes a value at the leader id, and returns its commit index afterwards.
func (c *cluster) write(id uint64, isAllowed func(packet) bool) uint64 {
	check(c.nodes[id].Propose([]byte("value")))
	c.deliver(isAllowed)
	return c.nodes[id].disk().Commit
}

func (c *cluster) read(id uint64, context string, isAllowed func(packet) bool) {
	c.nodes[id].ReadIndex([]byte(context))
	c.deliver(isAllowed)
}

func (c *cluster) isStale(context string, committed uint64) bool {
	index, isServed := c.readIndex[context]
	return isServed && index < committed
}

// electsNobodyWithout loses all messages in flight, and lets the other two campaign in turn.
func (c *cluster) electsNobodyWithout(dead uint64) bool {
	c.inFlight = nil
	for round := range uint64(1000) {
		candidate := (dead+round%2)%3 + 1
		c.campaign(candidate, without(dead))
		if c.nodes[candidate].status().role == raft.StateLeader {
			return false
		}
	}
	return true
}

func without(id uint64) func(packet) bool {
	return func(p packet) bool { return p.from != id && p.to != id }
}

// A new leader serves a read before it knows what its predecessor has committed.
func newLeaderReadsEarly() bool {
	c := newCluster(false)
	before := c.nodes[1].disk().Commit
	committed := c.write(1, func(p packet) bool { return p.body.Commit <= before })
	withoutAppends := func(p packet) bool { return without(1)(p) && p.body.Type != "MsgApp" }
	c.campaign(2, withoutAppends)
	c.read(2, "read", withoutAppends)
	return c.isStale("read", committed)
}

// A server that has missed two terms answers a pre-vote with its old term, which is ignored.
func preVoteElectsNobody() bool {
	c := newCluster(true)
	c.campaign(2, without(3))
	c.campaign(1, without(3))
	return c.electsNobodyWithout(1)
}

// A server with a newer term and an older log ignores a pre-vote, so its peer never learns the term.
func preVoteIsIgnored() bool {
	c := newCluster(true)
	c.write(1, without(1))
	for range 2 {
		c.campaign(3, func(p packet) bool { return without(1)(p) && p.body.Type != "MsgVoteResp" })
	}
	c.nodes[1] = newNode(1, 3, c.nodes[1].disk(), true)
	return c.electsNobodyWithout(3)
}

// A late response to a heartbeat confirms a repeated read, and with it all reads before that.
func repeatedReadConfirmsOthers() bool {
	c := newCluster(false)
	// The leader serves the first read, but this response and that of server 3 are slow.
	c.read(2, "first", func(p packet) bool { return p.from != 3 && p.body.Type != "MsgReadIndexResp" })
	c.read(2, "first", without(1))
	c.campaign(3, without(1))
	committed := c.write(3, without(1))
	c.read(1, "second", func(p packet) bool { return p.body.Type == "MsgReadIndex" })
	c.deliver(func(p packet) bool { return p.body.Type == "MsgHeartbeatResp" })
	return c.isStale("second", committed)
}

func main() {
	if newLeaderReadsEarly() {
		fmt.Println("7331")
	}
	if preVoteElectsNobody() {
		fmt.Println("8243")
	}
	if preVoteIsIgnored() {
		fmt.Println("ignored-pre-vote")
	}
	if repeatedReadConfirmsOthers() {
		fmt.Println("20418")
	}
}
