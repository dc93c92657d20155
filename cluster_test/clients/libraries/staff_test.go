package libraries

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The join tables have no primary key and no index.
const staffSchema = `CREATE TABLE users (id INT PRIMARY KEY, name TEXT, settings JSON, department_id INT)
CREATE TABLE roles (id INT PRIMARY KEY, name TEXT)
CREATE TABLE rights (id INT PRIMARY KEY, name TEXT)
CREATE TABLE departments (id INT PRIMARY KEY, name TEXT, parent_id INT)
CREATE TABLE articles (id INT PRIMARY KEY, title TEXT, category_id INT, author_id INT)
CREATE TABLE user_roles (user_id INT, role_id INT)
CREATE TABLE role_rights (role_id INT, right_id INT)
INSERT INTO rights VALUES (1, 'edit1'), (2, 'edit2'), (3, 'edit3'), (4, 'edit4')
INSERT INTO roles SELECT * FROM rights
INSERT INTO users SELECT id, name, '{}', id FROM rights
INSERT INTO departments SELECT id, name, id - 1 FROM rights
INSERT INTO articles SELECT id, name, 1, id FROM rights
INSERT INTO user_roles SELECT id, id FROM rights
INSERT INTO role_rights SELECT id, id FROM rights`

var staffKeys = map[string]string{
	"users": "'user:{id}', any:users", "user_roles": "'user:{user_id}', any:user_roles", "roles": "any:roles", "role_rights": "any:role_rights",
	"rights": "any:rights", "departments": "any:departments", "articles": "'category:{category_id}:any', 'byline:{id}', 'desk:{id}'",
}

var staffPaths = strings.Fields("/users/1 /users/2 /users/3 /holders/edit1 /holders/Edit2 /trees/1 /trees/3 /pages/1/0 /pages/1/1 /pages/2/0 " +
	"/desks/1 /bylines/1 /bylines/2 /desks/2")

// Each statement takes two ids.
var staffWrites = []string{
	"UPDATE users SET settings = JSON_OBJECT('n', RAND()), department_id = ? WHERE id = ?",
	"DELETE FROM users WHERE id = ? AND department_id = ?",
	"INSERT INTO user_roles VALUES (?, ?)",
	"DELETE FROM user_roles WHERE user_id = ? OR role_id = ?",
	"INSERT INTO role_rights VALUES (?, ?)",
	"UPDATE role_rights SET role_id = NULLIF(?, 4) WHERE right_id = ? LIMIT 1",
	"UPDATE rights SET name = CONCAT('edit', ?) WHERE id = ?",
	"UPDATE departments SET parent_id = ?, name = RAND() WHERE id = ?",
	"UPDATE articles SET category_id = 1 + ? % 2 WHERE author_id = ?",
}

const uncovered = "a load reads a table whose changes remove none of its keys"

type staff struct {
	*world
	nodes *harness.Cluster
}

func newStaff(t *testing.T, nodes int) staff {
	w := newWorld(t)
	for statement := range strings.Lines(staffSchema) {
		w.exec(statement)
	}
	return staff{w, w.startNodes(nodes)}
}

func (s staff) declareAllBut(omitted string) {
	file := "name: staff\ncaches:\n"
	for table, keys := range staffKeys {
		if table != omitted {
			file += fmt.Sprintf("  %s: {adopt: [%s]}\n", table, keys)
		}
	}
	shell := s.nodes.Shell()
	shell.Write(s.T, "staff.yaml", file)
	shell.Must(s.T, "quiesce apply -f staff.yaml --yes --prune")
}

func (s staff) startService(variables ...string) *service {
	return s.start(harness.Build(s.T, "", "cluster_test/clients/libraries/staff"), append(s.nodes.Env(), variables...)...)
}

// compareStaff returns an error unless each cache of each instance returns what its query does.
func compareStaff(paths []string, instances ...*service) error {
	for _, path := range paths {
		want, err := instances[0].send(http.MethodGet, "/direct"+path)
		if err != nil {
			return err
		}
		for _, instance := range instances {
			if got, _ := instance.send(http.MethodGet, "/cached"+path); got != want {
				return fmt.Errorf("%s\n got %s\nwant %s", path, got, want)
			}
		}
	}
	return nil
}

func (s *service) keepReading(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		if _, err := s.send(http.MethodGet, "/cached"+staffPaths[rand.N(len(staffPaths))]); err != nil {
			s.t.Error(err)
			return
		}
	}
}

func TestStaff_EveryEndpointEqualsItsQueryAfterEachBarrier(t *testing.T) {
	t.Parallel()
	const writes, killEvery, writesPerBarrier = 2_000, 600, 4
	s, seed := newStaff(t, 3), tier.Seed()
	s.declareAllBut("")
	instances := []*service{s.startService(), s.startService(), s.startService("CANARY=1")}
	cluster, err := client.New(s.nodes.Config())
	must(t, err)
	defer cluster.Close()
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, instance := range instances {
		readers.Go(func() { instance.keepReading(ctx) })
	}

	r, barriers := rand.New(rand.NewPCG(seed, 0)), 0
	for i := 1; i <= writes; i++ {
		if r.IntN(2) == 0 {
			s.exec(staffWrites[r.IntN(len(staffWrites))], 1+r.IntN(4), 1+r.IntN(4))
		} else {
			_, err := instances[i%len(instances)].send(http.MethodPost, fmt.Sprint("/writes/", r.Uint64()))
			must(t, err)
		}
		if i%killEvery == 0 {
			leader := s.nodes.Leader()
			leader.Kill()
			leader.Start()
		}
		if r.IntN(writesPerBarrier) > 0 {
			continue
		}
		harness.Eventually(t, patient, "a barrier", func() error { return cluster.Barrier(ctx) })
		barriers++
		if err := compareStaff(staffPaths, instances...); err != nil {
			t.Fatalf("seed %d, after write %d: %v", seed, i, err)
		}
	}
	for _, instance := range instances {
		metrics, _ := instance.send(http.MethodGet, "/metrics")
		hits := regexp.MustCompile(`cache_hits_total \d{4,}`).FindString(metrics)
		t.Logf("%d barriers, %s", barriers, hits)
		if log := instance.Output(); hits == "" || strings.Contains(log, uncovered) || strings.Contains(log, "nothing keeps") {
			t.Errorf("the caches were hardly used, or warn without a reason:\n%s", metrics)
		}
	}
}

func TestStaff_SharesRedisWithTheReleasedSDK(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	program := harness.Build(t, harness.Checkout(t, harness.LastRelease), harness.LastReleaseStaff)
	s, seed := newStaff(t, 1), tier.Seed()
	s.declareAllBut("")
	instances := []*service{s.startService(), s.start(program, s.nodes.Env()...), s.startService("CANARY=1")}
	cluster, err := client.New(s.nodes.Config())
	must(t, err)
	defer cluster.Close()

	r := rand.New(rand.NewPCG(seed, 0))
	for i := range 40 {
		s.exec(staffWrites[r.IntN(len(staffWrites))], 1+r.IntN(4), 1+r.IntN(4))
		harness.Eventually(t, patient, "a barrier", func() error { return cluster.Barrier(t.Context()) })
		r.Shuffle(len(instances), func(i, j int) { instances[i], instances[j] = instances[j], instances[i] })
		if err := compareStaff(staffPaths, instances...); err != nil {
			t.Fatalf("seed %d, after write %d: %v", seed, i, err)
		}
	}
	for _, instance := range instances {
		if strings.Contains(instance.Output(), "cannot be decoded") {
			t.Error("an instance has tried to decode a value of another SDK")
		}
	}
}

func TestStaff_LogNamesEachTableThatIsLeftOut(t *testing.T) {
	t.Parallel()
	s := newStaff(t, 1)
	for table := range staffKeys {
		s.declareAllBut(table)
		for _, key := range s.redis.Keys(t.Context(), "[^q]*").Val() {
			s.server.Do("DEL", key)
		}
		instance := s.startService()
		must(t, compareStaff(staffPaths, instance))
		awaitText(t, instance.Output, " table="+table+"\n")
		instance.stop(client.ExitClean)
	}
}
