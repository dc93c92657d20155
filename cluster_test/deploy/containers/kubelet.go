package containers

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// pod has the fields of a pod that the kubelet uses.
type pod struct {
	Metadata struct{ Name, Namespace, UID, DeletionTimestamp string }
	Spec     struct {
		NodeName, Subdomain, RestartPolicy string
		SecurityContext                    struct{ RunAsUser, RunAsGroup, FSGroup int }
		Containers                         []podContainer
		Volumes                            []podVolume
	}
}

type podContainer struct {
	Image         string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef                      *struct{}
			SecretKeyRef, ConfigMapKeyRef *struct {
				Name, Key string
				Optional  bool
			}
		}
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Ports          []struct{ ContainerPort int }
	ReadinessProbe *struct{ HTTPGet struct{ Path, Scheme string } }
}

func (p pod) address() string {
	host := p.Metadata.Name + "." + p.Spec.Subdomain
	return cmp.Or(hosts[host+"."+p.Metadata.Namespace+".svc"], hosts[host])
}

// pulled has the images that exist. Pods with others never start.
var pulled = map[string]bool{"quiesce:latest": true, "orders:latest": true, "orders:42": true}

// kubelet binds pods, runs them and reports their status, each time that step is called.
type kubelet struct {
	*engine
	harness.Shell           // with kubectl's configuration
	run           harness.T // owns the processes
	running       map[string]*started
	probes        *http.Client
}

type started struct {
	*harness.Process
	status     string // last reported
	terminated bool
}

func newKubelet(run harness.T, e *engine, shell harness.Shell) *kubelet {
	// Like the real one, it does not check the certificates of the pods that it probes.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	return &kubelet{engine: e, Shell: shell, run: run, running: map[string]*started{}, probes: &http.Client{Transport: transport, Timeout: 5 * time.Second}}
}

func (k *kubelet) step(t harness.T) {
	var list struct{ Items []pod }
	decode(t, k.Must(t, "kubectl get pods -o json"), &list)
	for _, p := range list.Items {
		s := k.running[p.Metadata.UID]
		switch {
		case p.Metadata.DeletionTimestamp != "":
			k.end(t, p, s)
		case p.Spec.NodeName == "":
			k.Try(t, `echo '{"kind":"Binding","apiVersion":"v1","metadata":{"name":"'$1'"},"target":{"name":"machine"}}' | kubectl create -f -`, p.Metadata.Name)
		case s != nil && s.Running():
			k.report(t, p, s, "Running", k.ready(p))
		case s != nil && p.Spec.RestartPolicy != "Always" && s.Wait(t, time.Minute) == 0:
			k.report(t, p, s, "Succeeded", false)
		case s != nil && p.Spec.RestartPolicy == "Never":
			k.report(t, p, s, "Failed", false)
		case pulled[p.Spec.Containers[0].Image]:
			if c, complete := k.container(t, p); complete {
				k.running[p.Metadata.UID] = &started{Process: k.Start(k.run, k.script(t, c))}
			}
		case s != nil: // it has ended, and its new image does not exist
			k.report(t, p, s, "Running", false)
		}
	}
}

func (k *kubelet) end(t harness.T, p pod, s *started) {
	switch {
	case s == nil || !s.Running():
		k.Must(t, `kubectl delete pod "$1" --grace-period 0 --force --wait=false --ignore-not-found`, p.Metadata.Name)
	case !s.terminated:
		s.terminated = s.Signal(syscall.SIGTERM) == nil
	}
}

func (k *kubelet) report(t harness.T, p pod, s *started, phase string, ready bool) {
	status := fmt.Sprintf(`{"status":{"phase":%q,"conditions":[{"type":"Ready","status":%q}]}}`, phase, map[bool]string{true: "True", false: "False"}[ready])
	if status != s.status {
		if _, code := k.Try(t, `kubectl patch pod "$1" --subresource status -p "$2"`, p.Metadata.Name, status); code == 0 { // the pod may be gone
			s.status = status
		}
	}
}

// ready probes the first port of the pod.
func (k *kubelet) ready(p pod) bool {
	c := p.Spec.Containers[0]
	if c.ReadinessProbe == nil {
		return true
	}
	get := c.ReadinessProbe.HTTPGet
	answer, err := k.probes.Get(fmt.Sprintf("%s://%s:%d%s", get.Scheme, p.address(), c.Ports[0].ContainerPort, get.Path))
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// container returns the pod's container. It is not complete while a secret is missing.
func (k *kubelet) container(t harness.T, p pod) (_ container, complete bool) {
	spec, security := p.Spec.Containers[0], p.Spec.SecurityContext
	if user := fmt.Sprint(security.RunAsUser, ":", security.RunAsGroup); user != k.image.User {
		t.Fatalf("%s runs as %s, and the image's user is %s", p.Metadata.Name, user, k.image.User)
	}
	own := strings.NewReplacer("0.0.0.0", p.address(), "127.0.0.1:8080", p.address()+":8080", ":8080", p.address()+":8080")
	c, expansions := container{}, []string{"$$", "$"}
	expand := func(text string) string { return own.Replace(strings.NewReplacer(expansions...).Replace(text)) }
	for _, v := range spec.Env {
		value, found := expand(v.Value), true
		switch from := v.ValueFrom; {
		case from.FieldRef != nil:
			value = p.Metadata.Name
		case from.SecretKeyRef != nil:
			value, found = k.entries(t, "secret", from.SecretKeyRef.Name)[from.SecretKeyRef.Key]
		case from.ConfigMapKeyRef != nil:
			value, found = k.entries(t, "configmap", from.ConfigMapKeyRef.Name)[from.ConfigMapKeyRef.Key]
			if !found && from.ConfigMapKeyRef.Optional {
				continue
			}
		}
		if !found {
			return c, false
		}
		c.env, expansions = append(c.env, v.Name+"="+value), append(expansions, "$("+v.Name+")", value)
	}
	for _, word := range slices.Concat(spec.Command, spec.Args) {
		c.command = append(c.command, expand(word))
	}
	for _, m := range spec.VolumeMounts {
		dir, complete := k.volume(t, p, m.Name)
		if !complete {
			return c, false
		}
		c.mounts = append(c.mounts, mount{dir, m.MountPath, m.ReadOnly})
	}
	return c, true
}
