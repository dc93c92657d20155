package firstuse

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestAdd_TakesTheFilesWithWhichANodeStarts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.Must(t, `quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t))

	// The systemd unit passes the key as a flag. A node with http_tls needs one, as does a node on a public address.
	u.Must(t, `cd quiesce-node; sed -i.old -e 's/password:redis.cache/env:REDIS_PASSWORD/' -e '/^cluster_key/d' node.yaml; rm node.yaml.old
		echo 'http_tls: {cert: /etc/quiesce/api.crt, key: /etc/quiesce/api.key}' >>node.yaml`)
	const addBoth = `quiesce-node add --outbox --yes --mysql "$M" && quiesce-node add --redis "$R/1" --name second`
	u.want(addBoth, 64, "REDIS_PASSWORD is not set")

	// The variable of a setting is meant for a node that this shell would start, so it must not count for the file.
	u.Shell = u.With("REDIS_PASSWORD="+password, "QUIESCE_LOG_LEVEL=loud")
	u.want(addBoth, 0, "added the outbox of main", "added second")
	if file := u.Must(t, "cat quiesce-node/node.yaml"); !strings.Contains(file, "${env:REDIS_PASSWORD}") || strings.Contains(file, "cluster_key") {
		t.Errorf("got this file, want one that still has the variable and no key:\n%s", file)
	}
}

func TestInit_SuggestsTheOutboxOnlyIfItWasAskedFor(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	for i, c := range []struct{ flags, want string }{
		{"--outbox", "quiesce cache add orders --way outbox\n"},
		{"", "quiesce cache add orders\n"},
		{"--triggers", "quiesce cache add orders   #"},
	} {
		out := u.Must(t, `quiesce-node init "$1" --yes --mysql "$M" --redis "$R" --port `+freePort(t)+" "+c.flags, strings.Repeat("n", i+1))
		if !strings.Contains(out+"\n", c.want) {
			t.Errorf("init %s: got this, want %q in it:\n%s", c.flags, c.want, out)
		}
	}

	u.exec("CREATE DATABASE blog")
	u.want(`quiesce-node add n --outbox --yes --mysql "${M%shop}blog"`, 0, "quiesce cache add TABLE --source blog --way outbox")
}
