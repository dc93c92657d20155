package reconcile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestDigest_SwappedValuesChangeTheSumWhereXorOfCRCIsBlind(t *testing.T) {
	t.Parallel()
	type row struct{ key, value string }
	right := []row{{"order:1001", "alice#100.50"}, {"order:1002", "bobby#200.75"}}
	swapped := []row{{"order:1001", "bobby#200.75"}, {"order:1002", "alice#100.50"}}
	sum := func(rows []row) (s mapping.Sum) {
		for _, r := range rows {
			s.Add(mapping.Digest(r.key, "raw", []byte(r.value)))
		}
		return s
	}
	xor := func(rows []row) (x uint32) {
		for _, r := range rows {
			x ^= crc32.ChecksumIEEE([]byte(r.key + "#" + r.value))
		}
		return x
	}
	if xor(right) != xor(swapped) {
		t.Error("the control is broken: BIT_XOR(CRC32(CONCAT_WS('#', …))) tells the two apart")
	}
	if sum(right) == sum(swapped) {
		t.Error("the sum does not see that two values were swapped")
	}
}

func TestWindow_LogsEveryRowOnceInOrderAndNeverPastAnOpenOne(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	random := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		var w window
		rows, logged, found := uint64(0), uint64(0), 0
		for range 200 {
			switch random.IntN(4) {
			case 0, 1:
				s := &stretch{cursor: fmt.Sprint(rows)}
				for range random.IntN(5) {
					s.tally.countHot()
					rows++
				}
				if random.IntN(2) == 0 {
					s.open = true
					rows++
				} else if s.tally.counts.Rows == 0 {
					continue
				}
				s.cursor = fmt.Sprint(rows - 1)
				w.add(s)
			case 2:
				for _, s := range w.stretches {
					if s.open && random.IntN(2) == 0 {
						s.tally.countHot()
						s.open, s.found = false, &fsm.RowRef{}
					}
				}
			case 3:
				limit := random.IntN(3)
				got, refused := 0, random.IntN(4) == 0
				taken, beyond := w.take(limit, func(s *stretch) bool { return !refused || s.found == nil })
				for _, s := range taken {
					logged += s.tally.counts.Rows
					if s.cursor != fmt.Sprint(logged-1) {
						t.Fatalf("seed %d: cursor %s after %d rows", seed, s.cursor, logged)
					}
					if s.found != nil {
						got++
					}
				}
				found += got
				if got > limit || refused && got > 0 || beyond != nil && (!refused || beyond != w.stretches[0]) {
					t.Fatalf("seed %d: %d differences taken of %d", seed, got, limit)
				}
			}
		}
	}
}

func TestSizer_FindsTheRowsThatFitTheTime(t *testing.T) {
	t.Parallel()
	config := Default()
	settle := func(perRow time.Duration, start int) int {
		s := newSizer(config)
		s.rows = start
		for range 30 {
			s.took(s.rows, time.Duration(s.rows)*perRow)
		}
		return s.rows
	}
	for _, test := range []struct {
		perRow time.Duration
		want   int
	}{{time.Microsecond, config.ChunkRowsMax}, {100 * time.Microsecond, 3_000}, {time.Millisecond, 300}, {time.Second, chunkRowsMin}} {
		for _, start := range []int{chunkRowsMin, config.ChunkRowsMax} {
			if got := settle(test.perRow, start); got < test.want*9/10 || got > test.want*11/10 {
				t.Errorf("%v a row from %d: %d rows, want about %d", test.perRow, start, got, test.want)
			}
		}
	}
	s := newSizer(config)
	for range 20 {
		s.failed()
	}
	if s.rows != 1 {
		t.Errorf("after failures: %d rows", s.rows)
	}
	for range chunkRowsMin {
		s.took(s.rows, time.Second)
	}
	if s.rows != chunkRowsMin {
		t.Errorf("after reads from a distant server: %d rows", s.rows)
	}
	if s.cut(4, time.Second); s.rows != 4 {
		t.Errorf("after the source could read only 4 rows: %d rows", s.rows)
	}
}

func TestConfig_RefusesWhatCannotWork(t *testing.T) {
	t.Parallel()
	if err := Default().Validate(); err != nil {
		t.Fatal(err)
	}
	for i, change := range []func(*Config){
		func(c *Config) { c.ReconciliationsMax = 0 },
		func(c *Config) { c.ReconciliationsMax = fsm.ReconciliationsRunningMax + 1 },
		func(c *Config) { c.ChunkRowsMax = 5_001 },
		func(c *Config) { c.ChunkRowsStart = c.ChunkRowsMax + 1 },
		func(c *Config) { c.ChunkTime = 0 },
		func(c *Config) { c.CheckpointEvery = 0 },
		func(c *Config) { c.OpenMax = 0 },
		func(c *Config) { c.PartKeys = 0 },
		func(c *Config) { c.PartKeys = partKeysMax + 1 },
		func(c *Config) { c.RelayWait = 0 },
		func(c *Config) { c.ThreadsRunningMax = 0 },
		func(c *Config) { c.TargetLatencyMax = 0 },
		func(c *Config) { c.BacklogMax = 0 },
		func(c *Config) { c.KeysPerSecond = -1 },
		func(c *Config) { c.KeysPerSecond = perSecondMax + 1 },
		func(c *Config) { c.ThrottleEvery = 0 },
		func(c *Config) { c.RetryMax = c.RetryMin - 1 },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); !errors.Is(err, ErrConfig) {
			t.Errorf("%d: %v", i, err)
		}
	}
}
