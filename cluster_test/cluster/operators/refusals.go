package operators

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// casesOfRoot need root: they mount volumes and change the owners of files.
var casesOfRoot = []mistake{
	{"the disk of a node is full at its first start", fullAtFirst},
	{"the disk of a node fills up while it runs", fullLater},
	{"a data folder belongs to another user", wrongOwner},
	{"a volume is mounted read-only", readOnly},
}

// saysWithin is longer than a node needs to notice that the system refuses something.
const saysWithin = time.Minute

// remedied checks a node that ended because the system refused something. Its data folder is intact, so the node must
// come back with it when the cause is removed.
func (w *world) remedied(n *harness.Node, removeCause func()) {
	said := w.awaitWord(n, saysWithin)
	if said == "" || n.Running() {
		w.t.Errorf("%s runs on: %q", n.ID, said)
	}
	if advice.MatchString(said) {
		w.t.Errorf("the folder is sound, and the advice would cost it")
	}
	removeCause()
	w.follow(n, said)
}

func (w *world) mount(n *harness.Node, bytes int) *harness.Volume {
	volume, err := harness.Mount(w.t, n.Dir, bytes)
	if err != nil {
		w.t.Fatal(err)
	}
	return volume
}

func fullAtFirst(w *world) {
	w.c = harness.New(w.t, harness.Options{Binary: w.node})
	n := w.c.Nodes[2]
	n.Settings["wal_segment_mib"] = "64" // the default, which the harness lowers for folders in memory
	volume := w.mount(n, 30<<20)
	n.Start()
	w.remedied(n, func() { volume.Resize(400 << 20) })
	for _, other := range w.c.Others(n) {
		other.Start()
	}
	w.whole()
	w.write(3)
}

// startOnVolume is like start, but the data folder of one node is a volume of its own.
func (w *world) startOnVolume() (*harness.Node, *harness.Volume) {
	w.c = harness.New(w.t, harness.Options{Binary: w.node})
	n := w.c.Nodes[2]
	volume := w.mount(n, 400<<20)
	for _, each := range w.c.Nodes {
		each.Start()
	}
	w.whole()
	w.write(3)
	return n, volume
}

func fullLater(w *world) {
	n, volume := w.startOnVolume()
	free := volume.Fill()
	w.c.FillLog(n)
	w.write(1)
	w.remedied(n, free)
}

func wrongOwner(w *world) {
	w.start(nil)
	n := w.c.Follower()
	n.Kill()
	n.Under = harness.WithoutRights
	give := func(uid int) {
		err := filepath.WalkDir(n.Dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Chown(path, uid, uid)
		})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	const nobody = 65534
	give(nobody)
	n.Start()
	w.remedied(n, func() { give(os.Getuid()) })
}

func readOnly(w *world) {
	n, volume := w.startOnVolume()
	n.Kill()
	undo := volume.Protect()
	n.Start()
	w.remedied(n, undo)
}

func noFiles(w *world) {
	w.start(nil)
	n := w.c.Nodes[2]
	n.LimitFiles(3)
	w.c.FillLog(n)
	w.remedied(n, func() {}) // its next process has the old limit again
}

func signalTwice(w *world) {
	w.start(nil)
	for i, n := range w.c.Nodes {
		n.Term()
		rest(w.t.Context(), time.Duration(i)*10*time.Millisecond)
		n.Term()
		if code := n.Wait(); code != 0 {
			w.t.Errorf("%s exits with %d", n.ID, code)
		}
		n.Start()
		w.whole()
		w.write(1)
	}
}
