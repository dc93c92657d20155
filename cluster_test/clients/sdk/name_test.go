package sdk_test

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

// Two containers of one image have the same host name, and each process has the id 1.
func TestDefaultName_DiffersInEachProcess(t *testing.T) {
	pool.Parallel(t)
	if a, b := client.DefaultName(), client.DefaultName(); a == b || len(a) > api.NameBytesMax {
		t.Errorf("%q and %q", a, b)
	}
}

type heard struct {
	mu   sync.Mutex
	text strings.Builder
}

func (h *heard) Write(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Write(b)
}

func (h *heard) has(text string) func() bool {
	return func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return strings.Contains(h.text.String(), text)
	}
}

// If two processes have the same name, it belongs to the first one. The second one serves without coordination, both
// log this, and the second one is registered when the first has ended.
func TestJoin_ANameThatWasGivenTwice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		one, two := &heard{}, &heard{}
		logTo := func(h *heard) client.Option { return client.Logger(slog.New(slog.NewTextHandler(h, nil))) }
		first := join(t, cluster, client.Name("app"), logTo(one))
		parked(t, cluster, cluster.Instances()[0].ID)
		second := join(t, cluster, client.Name("app"), logTo(two))
		harness.Until(t, "the first one says so", one.has("another process with this instance's name"))
		if !two.has("another process is running as orders/app")() {
			t.Errorf("the second one says: %s", two.text.String())
		}
		if all := cluster.Instances(); len(all) != 1 || all[0].State == api.StateLost {
			t.Errorf("%+v", all)
		}
		var refused *client.Error
		_, err := client.Join("orders", over(cluster.HTTPClient().Transport), client.Name("app"), client.Required(), client.Signals(nil), logTo(two))
		if !errors.As(err, &refused) || refused.Code != api.CodeNameInUse {
			t.Errorf("a third one that needs the cluster: %v", err)
		}
		first.Close()
		harness.Until(t, "the second one is registered", func() bool { return len(cluster.Instances()) == 2 })
		second.Close()
	})
}
