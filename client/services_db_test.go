package client

import (
	"errors"
	"testing"
)

// As with the gate, the wrong order of counting and checking would report no open transaction while one begins.
func TestDB_NothingOpenMeansThatNothingBegins(t *testing.T) {
	t.Parallel()
	const rounds = 2_000
	watches := make([]*dbWatch, rounds)
	for i := range watches {
		watches[i] = &dbWatch{name: "x", tasks: &tasks{}}
	}
	wrong := falseDrains(rounds,
		func(round int, yield func()) bool {
			watches[round].yield = yield
			return watches[round].enter(&watches[round].transactions) == nil
		},
		func(round int) bool {
			watches[round].closing.Store(true)
			return watches[round].open() == 0
		})
	if wrong != 0 {
		t.Errorf("%d of %d saw nothing open while a transaction began", wrong, rounds)
	}
}

func TestDB_RefusesASourceThatTheClusterWould(t *testing.T) {
	t.Parallel()
	if _, err := newGateApp(t).OpenDB(dsnConnector{}, "Main Server"); !errors.Is(err, ErrConfig) {
		t.Errorf("got %v", err)
	}
	if _, err := newGateApp(t).OpenDSN("nobody", "", "main"); err == nil {
		t.Error("opened with a driver that nobody has registered")
	}
}

func TestDB_ClosedPoolIsNoLongerAskedForItsWaits(t *testing.T) {
	t.Parallel()
	app := newGateApp(t)
	db, err := app.OpenDB(dsnConnector{}, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil || len(app.gate.databases.opened) != 0 {
		t.Errorf("%d pools are left, want none: %v", len(app.gate.databases.opened), err)
	}
}
