package libraries

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/quiescetest"
)

// readerCounts is the last line of the program reader.
type readerCounts struct{ Calls, WarmLoads, Loads, Failed, Held float64 }

// startReader returns when the program has warmed its keys.
func startReader(t testing.TB, addr, arguments string) *harness.Process {
	program := harness.Build(t, "", "cluster_test/clients/libraries/reader")
	reader := harness.Exec(t, program, filepath.Join(t.TempDir(), "log"), nil, strings.Fields("-redis "+addr+" "+arguments)...)
	reader.AwaitOutput(t, "warm\n")
	return reader
}

// countReads lets a reader run, while something else happens.
func countReads(t testing.TB, reader *harness.Process, meanwhile func()) (counts readerCounts) {
	must(t, reader.Signal(syscall.SIGUSR1))
	meanwhile()
	if code := reader.Wait(t, patient); code != 0 {
		t.Fatalf("the reader has the exit code %d: %s", code, reader.Output())
	}

	output := reader.Output()
	must(t, json.Unmarshal([]byte(output[strings.LastIndexByte(output, '{'):]), &counts))
	return counts
}

func newWatermarkedRedis(t testing.TB) *services.RedisServer {
	server := services.OwnRedis(t)
	cluster := quiescetest.New()
	must(t, cluster.Adopt("rows", "row:{id}"))
	quiescetest.PublishWatermarks(t, cluster, services.GoRedis(server))
	return server
}

// benchmarkReader runs a sub-benchmark, and reports the counts of its reader.
func benchmarkReader(b *testing.B, name string, run func(b *testing.B) readerCounts) {
	b.Run(name, func(b *testing.B) {
		for b.Loop() {
			counts := run(b)
			b.ReportMetric(counts.Calls, "calls")
			b.ReportMetric(counts.Loads, "loads")
			b.ReportMetric(counts.Failed, "failed")
			b.ReportMetric(counts.Held, "held")
		}
		b.ReportMetric(0, "ns/op")
	})
}

// countTraffic is countReads that also returns how many bytes Redis has sent.
func countTraffic(b *testing.B, server *services.RedisServer, reader *harness.Process, meanwhile func()) (readerCounts, float64) {
	server.Do("CONFIG", "RESETSTAT")
	counts := countReads(b, reader, meanwhile)
	sent, err := strconv.ParseFloat(server.Info("stats", "total_net_output_bytes"), 64)
	must(b, err)
	return counts, sent
}

const withMemory = " -memory 64000000"

// BenchmarkReaderHotValue reads a value of 200 kB 100 times a second, and invalidates it every 2 s.
func BenchmarkReaderHotValue(b *testing.B) {
	const changes, valueBytes = 3, 200_000
	benchmarkReader(b, "200kB", func(b *testing.B) readerCounts {
		server := newWatermarkedRedis(b)
		reader := startReader(b, server.Addr, fmt.Sprint("-for 6s -bytes ", valueBytes, withMemory))
		counts, sent := countTraffic(b, server, reader, func() {
			for range changes {
				server.Do("DEL", "row:0")
				time.Sleep(2 * time.Second)
			}
		})
		b.ReportMetric(sent/valueBytes/changes, "fetches/fill")
		return counts
	})
}

// BenchmarkReaderGetMany reads the same unchanged keys from a Redis that is 20 ms away. It makes 600 calls a second, or as many as ask for
// 150,000 values, which two processors can still decode.
func BenchmarkReaderGetMany(b *testing.B) {
	for _, keys := range []int{100, 101, 300, 1_000} {
		benchmarkReader(b, strconv.Itoa(keys), func(b *testing.B) readerCounts {
			server := newWatermarkedRedis(b)
			distant := harness.Distant(b, server.Addr, 20*time.Millisecond)
			reader := startReader(b, distant, fmt.Sprint("-many -for 3s -keys ", keys, " -rate ", min(600, 150_000/keys), withMemory))
			counts, sent := countTraffic(b, server, reader, func() {})
			b.ReportMetric(sent/float64(keys)/1000, "kB/key")
			return counts
		})
	}
}

// BenchmarkReaderFaults reads 800 unchanged keys 1,000 times a second, while one response is late, or a server hangs for 2 s.
func BenchmarkReaderFaults(b *testing.B) {
	hang := func(server *services.RedisServer) {
		time.Sleep(time.Second)
		server.Freeze()
		time.Sleep(2 * time.Second)
		server.Thaw()
	}

	for _, c := range []struct{ name, arguments string }{{"default", ""}, {"InMemory", withMemory}} {
		arguments := "-keys 800 -rate 1000 -for 5s" + c.arguments

		benchmarkReader(b, "late/"+c.name, func(b *testing.B) readerCounts {
			link := services.NewAddress(b, newWatermarkedRedis(b).Addr)
			return countReads(b, startReader(b, link.Addr, arguments), func() {
				time.Sleep(time.Second)
				link.DelayOnce(700 * time.Millisecond)
			})
		})
		benchmarkReader(b, "hanging Redis/"+c.name, func(b *testing.B) readerCounts {
			server := newWatermarkedRedis(b)
			return countReads(b, startReader(b, server.Addr, arguments), func() { hang(server) })
		})
		benchmarkReader(b, "hanging primary/"+c.name, func(b *testing.B) readerCounts {
			cluster := services.OwnCluster(b, "--cluster-node-timeout", "60000") // so that no replica takes over
			reader := startReader(b, strings.Join(cluster.Addrs, ","), arguments+" -max-stale 0")
			return countReads(b, reader, func() { hang(cluster.Primaries[0]) })
		})
	}
}
