package aging

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Environment variables, besides those of the SDK. A process with EnvDSN runs this program.
const (
	EnvDSN    = "QUIESCE_SYNCCHAOS_AGING"
	EnvRedis  = "CHAOS_REDIS"
	EnvMemory = "CHAOS_MEMORY" // the address of Redis for a default cache with InMemory; the strict cache then has that option too
)

// The templates that the table aging must have.
const (
	DefaultKeys = "aging:{id}"
	StrictKeys  = "strict:{id}"
)

const (
	readPaceMax  = 60 * time.Millisecond
	writePaceMax = 400 * time.Millisecond
	stepWithin   = 2 * time.Second
)

// Schema creates the tables.
var Schema = []string{
	"CREATE TABLE aging (id INT PRIMARY KEY, n BIGINT NOT NULL)", "INSERT INTO aging VALUES (1, 0)",
	"CREATE TABLE answered LIKE aging", "INSERT INTO answered VALUES (1, 0)",
	"CREATE TABLE confirmed LIKE aging", "INSERT INTO confirmed VALUES (1, 0)",
}

// Read is one line of the output. Reads that fail have none.
type Read struct {
	Began   time.Time
	Age     time.Duration
	Strict  bool
	Hit     bool
	Counted bool // the cache has counted it as possibly too old
	Missed  bool // it is strict, and lacks a write that was answered
	Stale   bool // it lacks a write that a true barrier has covered
	Memory  bool // it is a hit from memory
}

// sighting says that a value was committed by some time.
type sighting struct {
	n  int64
	by time.Time
}

type program struct {
	app *client.App
	db  *sql.DB
	rdb *redis.Client

	mu        sync.Mutex
	sightings []sighting // in rising order
}

// Main runs the program until it is killed.
func Main() {
	app, err := client.Join("aging", client.FromEnv())
	check(err)
	db, err := sql.Open("mysql", os.Getenv(EnvDSN))
	check(err)
	db.SetMaxIdleConns(8)
	p := &program{app: app, db: db, rdb: redis.NewClient(&redis.Options{Addr: os.Getenv(EnvRedis)})}
	check(redisquiesce.Attach(app, p.rdb))
	var lanes sync.WaitGroup
	for _, step := range []func(context.Context){p.poll, p.reader(DefaultKeys), p.reader(StrictKeys, redisquiesce.Strict())} {
		lanes.Go(func() { repeat(readPaceMax, step) })
	}
	repeat(writePaceMax, p.write)
	lanes.Wait()
}

func repeat(paceMax time.Duration, step func(context.Context)) {
	for pause.For(context.Background(), rand.N(paceMax)) == nil {
		ctx, cancel := context.WithTimeout(context.Background(), stepWithin)
		step(ctx)
		cancel()
	}
}

func (p *program) counter(ctx context.Context, table string) (n int64, err error) {
	err = p.db.QueryRowContext(ctx, "SELECT n FROM "+table).Scan(&n)
	return n, err
}

// confirmed returns the last write that a true barrier has covered, or 0. It leaves a reader its time while MySQL is frozen.
func (p *program) confirmed(ctx context.Context) int64 {
	ctx, cancel := context.WithTimeout(ctx, stepWithin/10)
	defer cancel()
	n, _ := p.counter(ctx, "confirmed")
	return n
}

func (p *program) poll(ctx context.Context) {
	if n, err := p.counter(ctx, "aging"); err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.sightings = append(p.sightings, sighting{n, time.Now()})
	}
}

func (p *program) ageOf(n int64, at time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	newer, _ := slices.BinarySearchFunc(p.sightings, n+1, func(s sighting, n int64) int { return int(s.n - n) })
	if newer == len(p.sightings) {
		return 0
	}
	return max(0, at.Sub(p.sightings[newer].by))
}

func (p *program) write(ctx context.Context) {
	var n int64
	raise := func(http.ResponseWriter, *http.Request) {
		if result, err := p.db.ExecContext(ctx, "UPDATE aging SET n = LAST_INSERT_ID(n + 1)"); err == nil {
			n, _ = result.LastInsertId() // this driver always has it
		}
	}
	p.app.ReadYourWrites(http.HandlerFunc(raise)).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	_, _ = p.db.ExecContext(ctx, "UPDATE answered SET n = GREATEST(n, ?)", n) // MySQL may be down

	brief, cancel := context.WithTimeout(ctx, writePaceMax)
	defer cancel()
	if p.app.Client().Barrier(brief) == nil {
		_, _ = p.db.ExecContext(ctx, "UPDATE confirmed SET n = GREATEST(n, ?)", n) // MySQL may be down
	}
}

func (p *program) newCache(template string) (*redisquiesce.Cache, error) {
	addr := os.Getenv(EnvMemory)
	if addr == "" {
		return redisquiesce.NewCache(p.rdb)
	}

	rdb := p.rdb
	if template == DefaultKeys {
		rdb = redis.NewClient(&redis.Options{Addr: addr})
		check(redisquiesce.Attach(p.app, rdb))
	}
	return redisquiesce.NewCache(rdb, redisquiesce.InMemory(1<<20))
}

// reader returns a step that reads once. It has a Cache of its own, whose counts therefore belong to its reads.
func (p *program) reader(template string, options ...redisquiesce.TypedOption) func(context.Context) {
	cache, err := p.newCache(template)
	check(err)
	load := func(ctx context.Context, _ int) (int64, error) { return p.counter(ctx, "aging") }
	counters, err := redisquiesce.NewTyped(cache, template, time.Hour, load, append(options, redisquiesce.CheckShare(0))...)
	check(err)
	return func(ctx context.Context) {
		read := Read{Strict: template == StrictKeys}
		var answered int64
		if read.Strict {
			answered, _ = p.counter(ctx, "answered") // 0 asks for nothing
		}
		confirmed := p.confirmed(ctx)
		before := cache.Stats()
		read.Began = time.Now()
		n, err := counters.Get(ctx, 1)
		if err != nil {
			return
		}
		after := cache.Stats()
		read.Age = p.ageOf(n, read.Began)
		read.Hit = after.Hits > before.Hits
		read.Counted = after.Stale > before.Stale
		read.Missed = n < answered
		read.Stale = n < confirmed
		read.Memory = after.MemoryHits > before.MemoryHits
		check(json.NewEncoder(os.Stdout).Encode(read))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
