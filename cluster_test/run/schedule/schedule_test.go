package schedule

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSchedule_FillsTheProcessorsAndNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var mu sync.Mutex
		started := map[string]int{}
		all := []Job{{Name: "whole", Load: WholeMachine}, {Name: "a", Load: 1.6}, {Name: "b", Load: 1}, {Name: "c", Load: 0.2},
			{Name: "d", Load: 0.2}, {Name: "huge", Load: 9}}
		sideBySide(all, 2, func(s Job) {
			mu.Lock()
			started[s.Name] = int(time.Since(began).Minutes())
			mu.Unlock()
			time.Sleep(time.Minute)
		})
		for name, want := range map[string]int{"whole": 0, "a": 1, "c": 1, "d": 1, "b": 2, "huge": 3} {
			if got, ran := started[name]; !ran || got != want {
				t.Errorf("%s began in minute %d, want %d: %v", name, got, want, started)
			}
		}
	})
}
