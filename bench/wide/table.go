package main

import (
	"strings"
	"time"
)

// operation is a row of the table. Its function may prepare and clean up, calls world.timed once, and can be repeated.
// An operation without a name only changes the state for the rows after it, and runs once.
type operation struct {
	name string
	run  func(w *world)
}

// timed returns an operation that counts as a whole.
func timed(name string, run func(w *world)) operation {
	return operation{name, func(w *world) { w.timed(func() { run(w) }) }}
}

func get(path string) operation { return timed("GET "+path, func(w *world) { w.get(path, nil) }) }

func post(path string, body any) operation {
	return timed("POST "+path, func(w *world) { w.post(path, body, nil) })
}

func cli(line string) operation {
	return timed("quiesce "+line, func(w *world) { w.run(strings.Fields(line)...) })
}

func damaged(ops ...operation) []operation {
	for i := range ops {
		ops[i].name = "damaged: " + ops[i].name
	}
	return ops
}

// overviews read the whole state, so each part runs them on its own.
func overviews() []operation {
	return []operation{get("/metrics"), get("/v1/cluster"), get("/v1/why?about=cluster"), get("/v1/audit"), get("/v1/tokens"),
		cli("status"), cli("why"), cli("backup save backup")}
}

// costs has the cost of each operation by its name.
type costs map[string]cost

// ratio compares the CPU times of two operations.
func (c costs) ratio(of, to string) float64 { return float64(c[of].cpu) / float64(c[to].cpu) }

// table measures a part at both sizes, and reports its rows. prepare returns a new world with its operations.
func (b *bench) table(part string, prepare func(scale int) (*world, []operation)) (usual, large costs) {
	usual, large = costs{}, costs{}
	nothing := timed("nothing", func(*world) { time.Sleep(10 * time.Millisecond) })
	b.Text("%s\tCPU ms\tat %d times\tratio\twait ms", part, b.times)

	for _, scale := range []int{1, b.times} {
		w, ops := prepare(scale)
		stopProfiles := func() {}
		if scale > 1 {
			stopProfiles = w.q.Profiles(b.Profiles, part)
		}
		for _, op := range append([]operation{nothing}, ops...) {
			switch {
			case op.name == "":
				op.run(w)
			case scale == 1:
				usual[op.name] = w.costOf(op, b.each)
			default:
				large[op.name] = w.costOf(op, b.each)
				before, after := ms(usual[op.name].cpu), ms(large[op.name].cpu)
				b.Text("  %s\t%.2f\t%.2f\t%.1f\t%.0f", op.name, before, after, after/max(before, 0.01), ms(large[op.name].wait))
			}
		}
		stopProfiles()
		w.q.Nodes[0].Kill()
	}
	return usual, large
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }
