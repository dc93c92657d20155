package node

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/node/config"
)

// lockedLog is a log that a test reads while the node writes it.
type lockedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lockedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedLog) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text, _ := io.ReadAll(&l.text)
	return string(text)
}

// The API finds some methods by a type assertion, so the compiler does not miss them.
func TestPresent_PassesOnEveryMethodOfTheViews(t *testing.T) {
	t.Parallel()
	for _, view := range []any{outboxView{}, transactionsView{}, relaysView{}, reconciliationsView{}, &servers{}} {
		for method := range reflect.TypeOf(view).Methods() {
			if _, ok := reflect.TypeFor[*present]().MethodByName(method.Name); !ok {
				t.Errorf("present lacks %s of %T", method.Name, view)
			}
		}
	}
}

func TestReload_TakesAllOrNothingAndNamesWhatNeedsARestart(t *testing.T) {
	t.Parallel()
	cfg := config.DevDefaults()
	cfg.HTTPAddr = "127.0.0.1:0"
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	var log lockedLog
	n, err := Open(cfg, "test", NewLogger(cfg, &log), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	derived, first := n.log.With("part", "x"), n.present.Load()
	reload := func(c config.Config, err error) string {
		_ = n.Reload(func() (config.Config, error) { return c, err })
		return log.take()
	}

	wrong := cfg
	wrong.LogLevel, wrong.Sources = "debug", map[string]config.SourceConfig{"main": {DSN: "no dsn"}}
	for _, said := range []string{reload(cfg, errors.New("line 3")), reload(wrong, nil)} {
		if !strings.Contains(said, "the former settings stay") || n.present.Load() != first || derived.Enabled(t.Context(), slog.LevelDebug) {
			t.Errorf("a wrong file has changed something: %s", said)
		}
	}

	cfg.LogLevel, cfg.DrainDelay = "debug", time.Minute
	said := reload(cfg, nil)
	if !derived.Enabled(t.Context(), slog.LevelDebug) || n.present.Load() != first || !strings.Contains(said, `need a restart" node=dev settings=drain_delay`) {
		t.Errorf("the level alone must change, and the tasks go on: %s", said)
	}

	cfg.Webhooks = []config.WebhookConfig{{URL: "http://127.0.0.1:1/"}}
	if said := reload(cfg, nil); n.present.Load() == first || !strings.Contains(said, "changed=webhooks\n") {
		t.Errorf("a new webhook: %s", said)
	}
}
