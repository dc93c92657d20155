package containers

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const patience = 2 * time.Minute

const apiserver = `exec kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
	--endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 --token-auth-file tokens.csv --service-account-issuer test \
	--service-account-key-file sa.key --service-account-signing-key-file sa.key --disable-admission-plugins ServiceAccount`

const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: certs/apiserver.crt}}]
users: [{name: test, user: {token: test}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: shop}}]
`

// kubernetes is a namespace, with a copy of deploy/ in the shell's folder.
type kubernetes struct{ *kubelet }

func tryKubernetes(r *checks.Run, k kubernetes) {
	// Each check begins where the one before has ended.
	_ = r.Check("kubernetes: the nodes start at level restricted, as the page says", k.startNodes) &&
		r.Check("kubernetes: all files are applied twice, and their Jobs set the budgets", k.applyTwice) &&
		r.Check("kubernetes: a changed Job can be applied", k.changeBudget) &&
		r.Check("roll.sh fails when kubectl does, or finds no pod", k.rollFails) &&
		r.Check("roll.sh replaces all pods within the budget", k.rollsOut) &&
		r.Check("roll.sh stops at an image that never starts, and rolls back", k.rollsBack)
}

// controlPlane is started when its first namespace is needed.
type controlPlane struct {
	*engine
	dir string // of its files; empty before the start
}

// namespace returns a new namespace at level restricted, with a kubelet of its own.
func (c *controlPlane) namespace(t harness.T, name string) kubernetes {
	if c.dir == "" {
		c.start(t)
	}
	s := c.With("QUIESCE_ADDRS=quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400")
	s.Dir = t.TempDir()
	s = s.With("KUBECONFIG=" + s.Dir + "/kubeconfig")
	s.Write(t, "kubeconfig", strings.Replace(kubeconfig, "namespace: shop", "namespace: "+name, 1))
	s.Must(t, `chmod 600 kubeconfig; cp -r "$1/deploy" "$2/certs" .`, harness.Root(t), c.dir)
	s.Must(t, `kubectl create namespace "$1"; kubectl label namespace "$1" pod-security.kubernetes.io/{enforce,warn}=restricted`, name)
	return kubernetes{newKubelet(t, c.engine, s)}
}

func (c *controlPlane) start(t harness.T) {
	c.dir = t.TempDir()
	s := c.With("KUBECONFIG=" + c.dir + "/kubeconfig")
	s.Dir = c.dir
	s.Write(t, "kubeconfig", kubeconfig)
	s.Must(t, `openssl genrsa -out sa.key 2048; echo test,admin,1,system:masters >tokens.csv`)
	s.Start(t, "exec etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379")
	s.Start(t, apiserver)
	harness.Eventually(t, patience, "kube-apiserver", func() error { return succeeds(s.Try(t, "kubectl get --raw /readyz")) })
	s.Start(t, "exec kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false "+
		"--controllers statefulset,deployment,replicaset,job,disruption,ttl-after-finished,garbagecollector,pvc-protection")
}

func succeeds(output string, code int) error {
	if code != 0 {
		return errors.New(output)
	}
	return nil
}

// await lets the kubelet work until a script succeeds.
func (k kubernetes) await(t harness.T, script string) {
	harness.Eventually(t, patience, script, func() error { k.step(t); return succeeds(k.Try(t, script)) })
}

// apply runs a script that must not warn.
func (k kubernetes) apply(t harness.T, script string) {
	if out := k.Must(t, script); strings.Contains(out, "Warning") {
		t.Errorf("want no warning, got:\n%s", out)
	}
}

// withoutExec returns a script that runs quiesce here, because kubectl exec needs a real kubelet.
var withoutExec = strings.NewReplacer("kubectl exec quiesce-0 -- ", "", "/etc/quiesce/", "./").Replace

func (k kubernetes) startNodes(t harness.T) {
	k.apply(t, checks.Printed(t, chartPage, "kubectl apply"))
	k.await(t, `test "$(kubectl get statefulset quiesce -o jsonpath='{.status.readyReplicas}')" = 3`)
	k.Shell = k.With("QUIESCE_TOKEN=" + k.Must(t, "exec 2>token.log\n"+withoutExec(checks.Printed(t, page, "kubectl exec"))))
	if err := whole(k.Try(t, "quiesce status -o json")); err != nil {
		t.Error(err)
	}
	for _, s := range k.running {
		if strings.Contains(s.Output(), "can read the cluster key") {
			t.Errorf("a node warns: %s", s.Output())
		}
	}
}

func (k kubernetes) applyTwice(t harness.T) {
	k.apply(t, "kubectl apply --validate=strict -f deploy/kubernetes; kubectl apply --validate=strict -f deploy/kubernetes")
	k.Must(t, withoutExec(k.Must(t, `sed -n 's/^# *\(kubectl create secret .*\)/\1/p' deploy/kubernetes/*.yaml | sort -u`)))
	k.await(t, `test -z "$(kubectl get jobs -o name)"`)
	k.Must(t, "for service in orders shop worker; do quiesce service show $service; kubectl get pods -l app=$service -o name | grep .; done")
	if events := k.Must(t, "kubectl get events"); strings.Contains(events, "forbidden") {
		t.Errorf("want no event that says forbidden, got:\n%s", events)
	}
}

func (k kubernetes) changeBudget(t harness.T) {
	k.apply(t, "sed -i 's/--min-ready, 10s/--min-ready, 1s/' deploy/kubernetes/orders.yaml; kubectl apply -f deploy/kubernetes/orders.yaml")
	k.await(t, `quiesce service show orders -o json >orders.json; grep '"min_ready_ms": 1000,' orders.json; grep '"available": 3,' orders.json`)
}

func (k kubernetes) rollFails(t harness.T) {
	k.Write(t, "revoked", strings.Replace(kubeconfig, "token: test", "token: revoked", 1))
	k.Must(t, `kubectl get statefulset orders -o json | sed 's/"orders"/"empty"/; s/"replicas": 3/"replicas": 0/' | kubectl create -f -`)
	for script, want := range map[string]string{
		"KUBECONFIG=revoked deploy/kubernetes/roll.sh orders test": "logged in|Unauthorized",
		"deploy/kubernetes/roll.sh missing test":                   "not found",
		"deploy/kubernetes/roll.sh empty test":                     "no pod has the label",
		"WITHIN=soon deploy/kubernetes/roll.sh orders test":        "not a time",
	} {
		if out, code := k.Try(t, script); code == 0 || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: exit code %d: %s", script, code, out)
		}
	}
}

// roll runs a script that ends with roll.sh, and returns how many pods of orders were replaced. At no time may more than
// one instance be unavailable.
func (k kubernetes) roll(t harness.T, script string, wantCode int) (replaced int) {
	uids := func() []string {
		return strings.Fields(k.Must(t, `kubectl get pods -l app=orders -o jsonpath='{.items[*].metadata.uid}'`))
	}
	before, p := uids(), k.Start(t, script)
	harness.Eventually(t, patience, script, func() error {
		k.step(t)
		var s api.Service
		if decode(t, k.Must(t, "quiesce service show orders -o json"), &s); s.Available < 2 || s.Drains.OverBudget+s.Drains.Lost+s.Drains.Forced > 0 {
			t.Fatalf("got %+v, want at least 2 available instances, and no drain that is over budget, lost or forced", s)
		}
		if p.Running() {
			return fmt.Errorf("it still runs: %s", p.Output())
		}
		return nil
	})
	if code := p.Wait(t, patience); code != wantCode {
		t.Fatalf("%s: exit code %d, want %d", script, code, wantCode)
	}
	return len(slices.DeleteFunc(uids(), func(uid string) bool { return slices.Contains(before, uid) }))
}

func (k kubernetes) rollsOut(t harness.T) {
	for _, want := range []int{3, 0} {
		if n := k.roll(t, "kubectl set image statefulset/orders orders=orders:42; deploy/kubernetes/roll.sh orders 'release 42'", 0); n != want {
			t.Errorf("%d pods were replaced, want %d", n, want)
		}
	}
}

func (k kubernetes) rollsBack(t harness.T) {
	if n := k.roll(t, "kubectl set image statefulset/orders orders=orders:broken; WITHIN=15s deploy/kubernetes/roll.sh orders 'release 43'", 75); n != 1 {
		t.Errorf("%d pods have got the bad image", n)
	}
	if n := k.roll(t, "kubectl rollout undo statefulset/orders; deploy/kubernetes/roll.sh orders 'back to 42'", 0); n != 1 {
		t.Errorf("%d pods were replaced, and one was broken", n)
	}
	if images := k.Must(t, `kubectl get pods -l app=orders -o jsonpath='{.items[*].spec.containers[0].image}'`); images != "orders:42 orders:42 orders:42" {
		t.Errorf("the pods have %s", images)
	}
}
