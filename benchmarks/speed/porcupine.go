// Checks histories with Porcupine: it reads one history, and prints one result, per line of JSON.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

// Call is one operation on a value, or on a key of a map; values are numbers or texts.
type Call struct {
	Client   int
	What     string
	Key      string
	A, B     string
	Invoked  int64
	Returned int64
	Result   string
}

type History struct {
	Initial string
	Calls   []Call
	Seconds float64
}

type Verdict struct {
	Outcome string
	Seconds float64
	MiB     int64
}

func step(state, input, output interface{}) (bool, interface{}) {
	value, call, result := state.(string), input.(Call), output.(string)
	open := result == "?"
	switch call.What {
	case "read":
		return open || result == value, state
	case "write":
		return true, call.A
	case "append":
		return true, value + call.A
	default:
		if value == call.A {
			return open || result == "true", call.B
		}
		return open || result == "false", state
	}
}

func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	parts := map[string][]porcupine.Operation{}
	for _, each := range history {
		key := each.Input.(Call).Key
		parts[key] = append(parts[key], each)
	}
	made := [][]porcupine.Operation{}
	for _, part := range parts {
		made = append(made, part)
	}
	return made
}

func used(withPeak bool) (float64, int64) {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	nanoseconds := usage.Utime.Nano() + usage.Stime.Nano()
	if !withPeak {
		return float64(nanoseconds) / 1e9, 0
	}
	// What getrusage says of memory may be that of the process which started this one.
	if status, err := os.ReadFile("/proc/self/status"); err == nil {
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		fmt.Sscan(peak, &usage.Maxrss)
	}
	return float64(nanoseconds) / 1e9, usage.Maxrss / 1024
}

func main() {
	lines, out := bufio.NewReaderSize(os.Stdin, 1<<20), json.NewEncoder(os.Stdout)
	decoder := json.NewDecoder(lines)
	for decoder.More() {
		var history History
		if err := decoder.Decode(&history); err != nil {
			panic(err)
		}
		operations := make([]porcupine.Operation, len(history.Calls))
		for at, call := range history.Calls {
			operations[at] = porcupine.Operation{
				ClientId: call.Client, Input: call, Call: call.Invoked,
				Output: call.Result, Return: call.Returned,
			}
		}
		model := porcupine.Model{
			Partition: byKey,
			Init:      func() interface{} { return history.Initial },
			Step:      step,
			Equal:     func(a, b interface{}) bool { return a == b },
		}
		best, mib := 0.0, int64(0)
		outcome := porcupine.Unknown
		for run := 0; run < 3; run++ {
			limit := time.Duration(history.Seconds * 1e9)
			before, _ := used(false)
			outcome = porcupine.CheckOperationsTimeout(model, operations, limit)
			after, peak := used(true)
			if run == 0 || after-before < best {
				best, mib = after-before, peak
			}
			if best > 0.5 {
				break
			}
		}
		if err := out.Encode(Verdict{string(outcome), best, mib}); err != nil {
			panic(err)
		}
	}
}
