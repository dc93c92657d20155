package overload

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// door has two turns, which are both taken.
type door struct {
	*Handshakes
	log    bytes.Buffer
	served []string
}

func newDoor(t *testing.T) *door {
	d := &door{}
	d.Handshakes = NewHandshakes(4, NewMonitor(slog.New(slog.NewTextHandler(&d.log, nil))))
	d.busy = func() bool { return false }
	for range 2 {
		if err := d.Begin(0, func() bool { return false }); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// arrive queues clients. The length of a name is its kind, and the client "x" has gone.
func (d *door) arrive(names ...string) {
	for _, name := range names {
		go func() {
			if d.Begin(len(name), func() bool { return name == "x" }) == nil {
				d.served = append(d.served, name)
				d.End()
			}
		}()
		synctest.Wait()
	}
}

func (d *door) open() string {
	d.End()
	synctest.Wait()
	return strings.Join(d.served, " ")
}

func TestHandshakes_KindsTakeTurnsAndTheNewestGoesFirstInAnOverload(t *testing.T) {
	t.Parallel()
	for waited, want := range map[time.Duration]string{0: "a health b c", 2 * time.Second: "c health b a", waitMax + 1: ""} {
		synctest.Test(t, func(t *testing.T) {
			d := newDoor(t)
			d.arrive("a", "b", "x", "c", "health")
			time.Sleep(waited)
			if got := d.open(); got != want {
				t.Errorf("after %v, the order is %q, want %q", waited, got, want)
			}
			signs := []bool{d.monitor.Overloaded(), d.monitor.Warning("n1") != "", strings.Count(d.log.String(), "overloaded") == 1}
			if slices.Contains(signs, waited == 0) {
				t.Errorf("after %v, the metric, the status and the log say %v", waited, signs)
			}
			if time.Sleep(rememberedFor); d.monitor.Overloaded() || d.monitor.Warning("n1") != "" {
				t.Error("the overload does not end")
			}
		})
	}
}

func TestHandshakes_FullQueueShedsTheOldestOfTheCrowd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDoor(t)
		d.arrive("health", "a")
		d.arrive(slices.Repeat([]string{"b"}, waitingMax-1)...)
		d.open()
		if len(d.served) != waitingMax || slices.Contains(d.served, "a") || d.monitor.Count(Handshake) != 1 {
			t.Errorf("%d were served, beginning with %v, and %d shed", len(d.served), d.served[:2], d.monitor.Count(Handshake))
		}
	})
}

func TestHandshakes_GiveWayToOtherWorkButNotForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDoor(t)
		d.busy = func() bool { return true }
		d.End()
		began := time.Now()
		if err := d.Begin(0, func() bool { return false }); err != nil || time.Since(began) != yieldsMax*yieldFor {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
