package containers

import (
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// awkward is a password that YAML, Helm, Kubernetes or a shell could each take for something else.
const awkward = `$(QUIESCE_ADDRS) $$ {{ .Values }} "a", #b: <c>&`

// moreValues is added to those of the page. It has a new target, caches that use it, and texts that must stay as they are.
const moreValues = `
secrets: {second: %[1]q, triggers: %[2]q}
sources: {main: {outbox: {dsn: %[3]q}}}
targets: {second: {addr: %[4]q, db: 1, username: second, password: "${file:/etc/quiesce/secrets/second}"}}
settings: {log_format: json, reconcile: {backlog_max: 2000000}}
services: {stock.v2: {min_available: 50%%, lost_wait: 5m, depends_on: []}}
caches:
  orders: {target: cache}
  odd_keys: {table: items, target: second, key: "$(QUIESCE_ADDRS)$$:{id}", columns: [id, "a,b"], way: trigger, trigger_dsn_secret: triggers}
  documents:
    mapping: |
      {source: main, target: second, table: orders, primary_key: [id], key: "doc:{id}", mode: write_through, encoding: json,
       columns: [{name: id}], embed: [{table: items, on: {order_id: id}, columns: [{name: id}]}]}
`

// release is the chart in a namespace, with its servers.
type release struct {
	kubernetes
	servers *services.Instance
	admin   *mysql.Config
	db      *sql.DB
	upgrade string // the command of the page
	token   string // made after the first installation
}

func tryHelm(r *checks.Run, k kubernetes) {
	c := newRelease(r, k)
	r.Check("helm: the chart passes helm lint, and any name of a release gives valid objects", c.lints)
	r.Check("helm: wrong values are refused with their name", c.refusesValues)
	// Each check begins where the one before has ended.
	_ = r.Check("helm: after a failed attempt, the page's commands install nodes, a service and a cache", c.installs) &&
		r.Check("helm: changed values reach the pods, and the key and the data stay", c.upgrades) &&
		r.Check("helm: the same command again replaces no pod and scans no table", c.repeats) &&
		r.Check("helm: a changed mapping reaches Redis, and a rollback takes it back", c.changesMapping) &&
		r.Check("helm: an upgrade is refused while a pod is not ready, and the page's commands repair that pod first", c.repairsPod) &&
		r.Check("helm: an upgrade that would harm the cluster is refused, and a failed hook is named", c.refusesUpgrades) &&
		r.Check("helm: nodes that have lost all volumes found no new cluster", c.losesVolumes) &&
		r.Check("helm: a new installation founds a cluster, and the next one takes over its key and data", c.reinstalls)
}

func newRelease(t harness.T, k kubernetes) *release {
	c := &release{kubernetes: k, servers: services.Own(t)}
	var err error
	if c.admin, err = mysql.ParseDSN(c.servers.MySQLAdminDSN); err != nil {
		t.Fatal(err)
	}
	c.admin.MultiStatements = true
	if c.db, err = sql.Open("mysql", c.admin.FormatDSN()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.db.Close() })
	c.exec(t, "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, status TEXT); INSERT INTO shop.orders VALUES (1, 'new');"+
		"CREATE TABLE shop.items (id INT PRIMARY KEY, order_id INT, `a,b` INT, KEY (order_id)); INSERT INTO shop.items VALUES (7, 1, 3)")
	c.exec(t, strings.ReplaceAll(c.Must(t, "quiesce source tables --database shop"), "<password>", "'"+awkward+"'"))

	values := regexp.MustCompile("(?s)## Kubernetes.*?```yaml\n(.*?)```").FindStringSubmatch(checks.Source(t, page))[1]
	c.Write(t, "values.yaml", strings.NewReplacer("mysql:3306", c.admin.Addr, "redis:6379", c.servers.RedisAddr).Replace(values))
	c.Write(t, "mysql-password", awkward+"\n")
	c.upgrade = regexp.MustCompile(`helm upgrade .*`).FindString(checks.Printed(t, page, "helm upgrade"))
	return c
}

func (c *release) exec(t harness.T, statements string) {
	services.Exec(t, c.db, statements)
}

// work runs a script while the kubelet works, and returns its output and exit code.
func (c *release) work(t harness.T, script string) (output string, code int) {
	p := c.Start(t, script)
	harness.Eventually(t, 3*patience, script, func() error {
		if c.step(t); p.Running() {
			return fmt.Errorf("it still runs: %s", p.Output())
		}
		return nil
	})
	return p.Output(), p.Wait(t, patience)
}

// helm runs a script that must succeed without a warning of the pod security.
func (c *release) helm(t harness.T, script string) {
	if out, code := c.work(t, script); code != 0 || strings.Contains(out, "PodSecurity") {
		t.Fatalf("%s: exit code %d: %s", script, code, out)
	}
}

// inPod runs a command as kubectl exec would: with the variables and volumes of the first node.
func (c *release) inPod(t harness.T, command string) string {
	var p pod
	decode(t, c.Must(t, "kubectl get pod quiesce-0 -o json"), &p)
	inner, _ := c.container(t, p)
	inner.command = nil
	c.Write(t, "exec", c.script(t, inner))
	return c.Must(t, "exec 2>exec.log\n"+strings.Replace(command, "kubectl exec quiesce-0 --", "sh exec", 1))
}

// quiesce runs a script with the token of the first installation, which needs both the key and the data of that time.
func (c *release) quiesce(t harness.T, script string) string {
	return c.With("QUIESCE_TOKEN="+c.token, "QUIESCE_ADDRS=quiesce-0.quiesce.store.svc:7400").Must(t, script)
}

func (c *release) pods(t harness.T) []string {
	return strings.Fields(c.Must(t, `kubectl get pods -l app.kubernetes.io/component=node -o jsonpath='{.items[*].metadata.uid}'`))
}

// holds requires a key in a database of Redis to have a text.
func (c *release) holds(t harness.T, db int, key, want string) {
	cache := redis.NewClient(&redis.Options{Addr: c.servers.RedisAddr, DB: db})
	defer cache.Close()
	if got := cache.Get(t.Context(), key).Val(); !strings.Contains(got, want) {
		t.Errorf("%s is %q, want %s", key, got, want)
	}
}

func (c *release) lints(t harness.T) {
	c.Must(t, "helm lint --strict deploy/helm; helm lint --strict deploy/helm --values values.yaml")
	c.Must(t, "helm lint --strict deploy/helm --set caches=null,services=null,secrets=null,sources=null,settings=null,clusterKey=null")
	for _, name := range []string{"123", "a.b", strings.Repeat("long-", 10) + "one"} {
		c.apply(t, "helm template "+name+" deploy/helm --values values.yaml --set replicas=5 --set-json '"+
			`caches={"a.b": {}, "a_b": {}, "`+strings.Repeat("c", 63)+`": {}}`+"' | kubectl create --dry-run=server --validate=strict -f -")
	}
}

func (c *release) refusesValues(t harness.T) {
	for values, want := range map[string]string{
		"replica: 3":              "replica",
		"replicas: 2":             "replicas",
		"image: {tag: 1.10}":      "tag",
		"secrets: {redis: 01234}": "redis",
		"secrets: {redis: {existingSecret: other}}":                          "key",
		"sources: {main: {binlogs: {dsn: x}}}":                               "binlogs",
		"targets: {cache: {password: 1e3}}":                                  "password",
		"targets: {other: {db: 1}}":                                          "addr",
		"settings: {data_dir: /tmp}":                                         "data_dir",
		"services: {orders: {min_ready: 10}}":                                "min_ready",
		"caches: {o: {embed: [{table: i, on: {a: b}}]}}":                     "caches.o.embed: Helm has read a key",
		"caches: {o: {columns: [x, y]}}":                                     "caches.o.columns: Helm has read a name",
		"caches: {o: {where: {column: a, value: 9007199254740993}}}":         "caches.o.where.value: Helm rounds",
		"application: 'caches: {o: {trigger_dsn_secret: absent}}'":           "must name an entry of secrets",
		"caches: {Orders: {}}":                                               "Orders",
		"caches: {orders: {ttl: soon}}":                                      "ttl",
		`targets: {cache: {password: "${env:PASSWORD}"}}`:                    "add an entry",
		`targets: {cache: {password: "${file:/etc/quiesce/secrets/redis}"}}`: "no entry redis",
	} {
		c.Write(t, "wrong.yaml", values)
		if out, code := c.Try(t, "helm template quiesce deploy/helm -f values.yaml -f wrong.yaml"); code == 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d: %.500s", values, code, out)
		}
	}
}

func (c *release) installs(t harness.T) {
	if out, code := c.work(t, c.upgrade+" --timeout 2s"); code == 0 {
		t.Fatalf("without the Secret of the password: %s", out)
	}
	c.helm(t, checks.Printed(t, page, "helm upgrade"))
	c.token = c.inPod(t, checks.Printed(t, page, "kubectl exec"))
	c.holds(t, 0, "orders:1", "new")
	c.exec(t, "UPDATE shop.orders SET status = 'paid'")
	c.quiesce(t, `quiesce cache wait orders; quiesce service show orders -o json | grep '"min_ready_ms": 10000,'`)
	c.holds(t, 0, "orders:1", "paid")
	for _, s := range c.running {
		if strings.Contains(s.Output(), "can read") {
			t.Errorf("a node warns: %s", s.Output())
		}
	}
}

func (c *release) upgrades(t harness.T) {
	cache := redis.NewClient(&redis.Options{Addr: c.servers.RedisAddr})
	defer cache.Close()
	if err := cache.Do(t.Context(), "ACL", "SETUSER", "second", "on", ">"+awkward, "~*", "+@all").Err(); err != nil {
		t.Fatal(err)
	}
	dsn := func(user string) string { return user + ":" + awkward + "@tcp(" + c.admin.Addr + ")/shop" }
	c.Write(t, "more.yaml", fmt.Sprintf(moreValues, awkward, dsn("quiesce_triggers"), dsn("quiesce_outbox"), c.servers.RedisAddr))
	before := c.pods(t)
	c.upgrade += " --values more.yaml"
	c.helm(t, c.upgrade)
	if slices.ContainsFunc(c.pods(t), func(uid string) bool { return slices.Contains(before, uid) }) {
		t.Error("a pod still has the former configuration")
	}
	c.quiesce(t, `quiesce service show stock.v2 -o json | grep '"min_available_percent": 50,'`)
	c.holds(t, 1, "$(QUIESCE_ADDRS)$$:7", `{"id":7,"a,b":3}`)
	c.holds(t, 1, "doc:1", `{"id":1,"items":[{"id":7}]}`)
	if shown := c.Must(t, "kubectl get statefulsets,pods,configmaps -o json"); strings.Contains(shown, "{{ .Values }}") {
		t.Errorf("a password is outside the Secrets: %s", shown)
	}
}

func (c *release) repeats(t harness.T) {
	const scans = `quiesce reconciliation ls -o json | grep -c '"mapping"'`
	// Otherwise a daily reconciliation might begin meanwhile. The upgrade puts the schedules back, but runs none.
	c.quiesce(t, "for cache in orders odd_keys documents; do quiesce reconciliation schedule rm $cache; done")
	pods, before := c.pods(t), c.quiesce(t, scans)
	c.helm(t, c.upgrade)
	if after := c.quiesce(t, scans); after != before || !slices.Equal(pods, c.pods(t)) {
		t.Errorf("%s reconciliations became %s, and the pods %s became %s", before, after, pods, c.pods(t))
	}
}

func (c *release) changesMapping(t harness.T) {
	c.helm(t, `sed 's/{name: id}], embed/{name: id, string: true}], embed/' more.yaml >changed.yaml; `+c.upgrade+" --values changed.yaml")
	c.holds(t, 1, "doc:1", `{"id":"1",`)
	c.helm(t, "helm rollback quiesce --wait")
	c.holds(t, 1, "doc:1", `{"id":1,`)
}

func (c *release) repairsPod(t harness.T) {
	before := c.pods(t)
	broken := c.Must(t, "kubectl get pod quiesce-0 -o jsonpath='{.metadata.uid}'")
	c.Must(t, "kubectl set image pod/quiesce-0 node=missing")
	if err := c.running[broken].Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	c.helm(t, "kubectl wait statefulset/quiesce --for 'jsonpath={.status.readyReplicas}=2' --timeout 2m")
	c.upgrade += " --set podLabels.state=repaired"
	if out, code := c.work(t, c.upgrade); code == 0 || !strings.Contains(out, "only 2 of the 3 pods of quiesce are ready") {
		t.Fatalf("exit code %d: %s", code, out)
	}
	c.helm(t, checks.Printed(t, chartPage, "OnDelete")+c.upgrade)
	if after := c.pods(t); !slices.Equal(before, after) {
		t.Fatalf("the pods %s became %s while one was not ready", before, after)
	}
	c.helm(t, checks.Printed(t, chartPage, "kubectl delete pod")+"kubectl rollout status statefulset/quiesce")
	if repaired := strings.Fields(c.Must(t, "kubectl get pods -l app.kubernetes.io/component=node,state=repaired -o name")); len(repaired) != 3 {
		t.Errorf("only %s have the new values", repaired)
	}
	c.quiesce(t, "quiesce cache wait orders")
}

func (c *release) refusesUpgrades(t harness.T) {
	for script, want := range map[string]string{
		c.upgrade + " --set replicas=1":                                                                     "replicas must stay 3",
		c.upgrade + " --set clusterKey.existingSecret=missing":                                              "there is no Secret missing",
		c.upgrade + " --set hooks.backoffLimit=0,caches.absent.target=cache":                                "quiesce-apply",
		"helm template quiesce deploy/helm -s templates/secrets.yaml | kubectl apply --dry-run=server -f -": "immutable",
	} {
		if out, code := c.work(t, script); code == 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d: %s", script, code, out)
		}
	}
	c.quiesce(t, "quiesce cache wait orders")
}

func (c *release) losesVolumes(t harness.T) {
	before := c.pods(t)
	c.helm(t, "kubectl scale statefulset quiesce --replicas 0; kubectl delete pvc --all; kubectl scale statefulset quiesce --replicas 3")
	harness.Eventually(t, patience, "three nodes that wait for their data", func() error {
		c.step(t)
		waiting := slices.DeleteFunc(c.pods(t), func(uid string) bool {
			s := c.running[uid]
			return slices.Contains(before, uid) || s == nil || !strings.Contains(s.Output(), "Is the volume mounted?")
		})
		if len(waiting) < 3 {
			return fmt.Errorf("%d wait", len(waiting))
		}
		return nil
	})
}

func (c *release) reinstalls(t harness.T) {
	// The default way to wait, in Helm 4.2, has failed long before its timeout while the StatefulSet was still terminating.
	const uninstall = "helm uninstall quiesce --wait=legacy --cascade foreground\n"
	const install = "helm install quiesce deploy/helm --wait --set services.web.replicas=2"
	c.helm(t, uninstall+install)
	c.token = c.inPod(t, checks.Printed(t, page, "kubectl exec"))
	c.Must(t, `kubectl get secret quiesce-key -o jsonpath='{.data.cluster\.key}' | base64 -d >cluster.key`)
	c.Must(t, "kubectl create secret generic own-key --from-file cluster.key")
	c.helm(t, uninstall+install)
	c.quiesce(t, "quiesce service show web")
	c.helm(t, "helm upgrade quiesce deploy/helm --wait --set clusterKey.existingSecret=own-key")
	c.quiesce(t, "quiesce service show web")
}
