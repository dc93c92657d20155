package main

import (
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const itemsOfOrder = 4

// report is the last line of the output.
type report struct {
	DocumentsRead       int64   `json:"documents_read"`
	Torn                int64   `json:"torn"`
	TornWithoutSnapshot int64   `json:"torn_without_snapshot"`
	Unequal             int     `json:"unequal"`
	Transactions        int64   `json:"transactions"`
	DeliveredPerSecond  float64 `json:"delivered_per_second"`
	BarePerSecond       float64 `json:"bare_per_second"`
	DeliveryRatioBare   float64 `json:"delivery_ratio_bare"`

	parentReport
}

// shop is a cluster that caches orders with their items.
type shop struct {
	t       harness.T
	pair    *services.Instance
	cluster *harness.Cluster
	db      *sql.DB
	redis   *redis.Client
}

var spec = mapping.Spec{Source: "main", Target: "cache", Table: "orders", PrimaryKey: []string{"id"}, Key: "order:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON,
	Way: mapping.WayBinlog, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "total"}},
	Embed: []mapping.Embed{{Table: "items", On: map[string]string{"order_id": "id"}, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "price"}}}}}

func main() {
	orders := flag.Int("orders", 50_000, "documents in a backlog")
	children := flag.Int("children", 100_000, "children of the smaller parent; the larger one has ten times as many")
	only := flag.String("only", "", "run only one part: embeds or parents")
	flag.Parse()
	ctx, stop := harness.Interrupted()
	var r report
	err := harness.Run(ctx, "documents", os.Stderr, func(t harness.T) {
		if *only != "parents" {
			s := newShop(t, max(*orders, hotOrders))
			s.tear(&r)
			s.race(&r, *orders)
			s.stop()
		}
		if *only != "embeds" {
			measureParents(t, &r.parentReport, *children)
		}
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	controlFailed := *only != "parents" && r.TornWithoutSnapshot == 0
	if json.NewEncoder(os.Stdout).Encode(r) != nil || err != nil || r.Torn+int64(r.Unequal+r.StaleChildren) > 0 || controlFailed {
		os.Exit(1)
	}
}

// openShop starts servers without tables or nodes.
func openShop(t harness.T) *shop {
	pair := services.Own(t)
	db, err := sql.Open("mysql", pair.MySQLDSN+"?interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxIdleConns(2 * writers)
	s := &shop{t: t, pair: pair, db: db, redis: redis.NewClient(&redis.Options{Addr: pair.RedisAddr})}
	t.Cleanup(func() { _, _ = db.Close(), s.redis.Close() })
	return s
}

func (s *shop) startNodes() {
	s.cluster = harness.Start(s.t, harness.Options{MySQL: s.pair.MySQLDSN, Binlog: s.pair.MySQLDSN, Redis: s.pair.RedisAddr, Prompt: true})
}

// stop ends the nodes, so that they do not disturb the next measurement.
func (s *shop) stop() {
	for _, n := range s.cluster.Nodes {
		n.Kill()
	}
}

func newShop(t harness.T, orders int) *shop {
	s := openShop(t)
	t.Logf("creating %d orders", orders)
	s.exec(services.MarkerTable, "CREATE TABLE orders (id INT PRIMARY KEY, total INT NOT NULL)", "CREATE TABLE items (id INT PRIMARY KEY, order_id INT NOT NULL, price INT NOT NULL, KEY (order_id))")
	for from := 0; from < orders; from += 1_000 {
		var parents, children []string
		for id := from; id < min(from+1_000, orders); id++ {
			parents = append(parents, fmt.Sprintf("(%d, %d)", id, 10*itemsOfOrder))
			for i := range itemsOfOrder {
				children = append(children, fmt.Sprintf("(%d, %d, 10)", id*itemsOfOrder+i, id))
			}
		}
		s.exec("INSERT INTO orders VALUES "+strings.Join(parents, ","), "INSERT INTO items VALUES "+strings.Join(children, ","))
	}
	s.startNodes()
	s.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/orders", Body: spec}, nil)
	s.current()
	s.enqueue(hotOrders)
	s.current()
	return s
}

func (s *shop) exec(statements ...string) {
	services.ExecAll(s.t, s.db, statements...)
}

func (s *shop) post(path string, body any) {
	s.cluster.Must(harness.Request{Method: http.MethodPost, Path: path, Body: body}, nil)
}

// enqueue reports the first orders as changed.
func (s *shop) enqueue(orders int) {
	for from := 0; from < orders; from += 1_000 {
		var events []map[string]any
		for id := from; id < min(from+1_000, orders); id++ {
			events = append(events, map[string]any{"mapping": "orders", "pk": []int{id}})
		}
		s.post("/v1/outbox/events", map[string]any{"events": events})
	}
}

func (s *shop) current() {
	s.cluster.Await("the cache to be current", func() error {
		var answer api.CacheWaited
		s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/caches/orders/wait", Body: api.WaitCache{WaitMs: 1_500}}, &answer)
		if !answer.Current {
			return fmt.Errorf("%+v", answer.Cache)
		}
		return nil
	})
}
