// A store with one key on go.etcd.io/raft, as an external node of happysim.
//
// This file reads and writes the JSON lines, store.go is the server, and library.go converts to
// the library's types.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"io"
	"os"
	"runtime"
)

type event struct {
	Do, Node, Name, Src string
	Nodes               []string
	Disk                disk
	Body                body
}

type message struct {
	Dest string `json:"dest"`
	Body any    `json:"body"`
}

type view struct {
	Role  string  `json:"role"`
	Term  uint64  `json:"term"`
	Value *string `json:"value,omitempty"`
}

type done struct {
	Done   bool                  `json:"done"`
	View   view                  `json:"view"`
	Timers map[string][2]float64 `json:"timers"`
	Reset  []string              `json:"reset,omitempty"`
	Key    []byte                `json:"key,omitempty"`
	Failed string                `json:"failed,omitempty"`
}

var (
	stdout  = bufio.NewWriterSize(os.Stdout, 1<<16)
	encoder = json.NewEncoder(stdout)
)

func main() {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	stdin := bufio.NewReaderSize(os.Stdin, 1<<16)
	var s server
	for {
		line, err := stdin.ReadBytes('\n')
		if err == io.EOF {
			return
		}
		var e event
		check(json.Unmarshal(line, &e))
		printLine(reply(&s, e))
		// A replay sends many lines at once, and one flush answers them all.
		if stdin.Buffered() == 0 {
			check(stdout.Flush())
		}
	}
}

// reply handles e. The library's assertions panic with a string, which becomes a violation. Any
// other panic ends the process, which happysim reports as an error of this driver.
func reply(s *server, e event) (last done) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case string:
			last = done{Done: true, Failed: cause}
		default:
			panic(cause)
		}
	}()
	s.handle(e)
	s.drain()
	return s.report(e)
}

func printLine(value any) { check(encoder.Encode(value)) }
