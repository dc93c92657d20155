package stopping

import (
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// These cases check what a program prints on standard error without any configuration.

func portInUse(w *world) {
	w.start()
	addr, _ := w.silent()
	p := w.launch(shop, "ADDR="+addr)
	w.wantCode(p.Process, 1, startWithin)
	w.awaitSaid(p.Process, addr+".*address already in use", 0)
	w.wantAllLeft()
}

func flushPanics(w *world) {
	w.start()
	p := w.openOne("FLUSH=panics")
	w.signal(p.Process, syscall.SIGTERM)
	w.wantCode(p.Process, leftovers, endWithin)
	w.awaitSaid(p.Process, "assignment to entry in nil map", 0)
	w.awaitSaid(p.Process, `main\.flush.*\n.*shop/main\.go:\d+`, 0) // the stack
	w.wantAllLeft()
}

// wrongAddrs sets an address at which nothing listens. The program serves, and logs that it cannot reach Quiesce.
func wrongAddrs(w *world) {
	addr := harness.FreeAddr(w.t)
	p := w.openOne("QUIESCE_ADDRS=" + addr)
	w.awaitSaid(p.Process, "(?i)without coordination.*"+addr, soon)
	answered := p.post("/orders?takes=4s", nil)
	w.signal(p.Process, syscall.SIGTERM)
	w.wantAnswer(answered, "200 ordered")
	w.wantCode(p.Process, 0, endWithin)
}

func saysWhatItDoes(w *world) {
	w.start()
	p := w.openOne()
	for _, pattern := range []string{"(?i)listening.*" + p.addr, "registered"} {
		w.awaitSaid(p.Process, pattern, soon)
	}
	w.signal(p.Process, syscall.SIGTERM)
	w.wantCode(p.Process, 0, endWithin)
	w.awaitSaid(p.Process, "(?i)stop.*signal terminated", 0)
}

func doesNotFit(w *world) {
	w.start()
	p := w.launch(shop, "QUIESCE_GRACE=5s", "QUIESCE_LAME_DUCK=10s")
	w.wantCode(p.Process, 1, startWithin)
	for _, setting := range []string{"QUIESCE_GRACE", "QUIESCE_LAME_DUCK"} {
		w.awaitSaid(p.Process, setting, 0)
	}
}

// development runs a program in development mode. It needs no cluster, and stops within a second.
func development(w *world) {
	p := w.openOne("QUIESCE_DEV=1")
	w.signal(p.Process, syscall.SIGINT)
	w.wantCode(p.Process, 0, time.Second)
	w.awaitSaid(p.Process, "sales are saved", 0)
}
