package operators

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
)

// mistake is a mistake that operators make.
type mistake struct {
	name string
	play func(*world)
}

func (m mistake) String() string { return m.name }

var cases = []mistake{
	{"a follower gets another address", func(w *world) { w.moveSome(func() []*harness.Node { return []*harness.Node{w.c.Follower()} }) }},
	{"the leader gets another address", func(w *world) { w.moveSome(func() []*harness.Node { return []*harness.Node{w.c.Leader()} }) }},
	{"two nodes get other addresses, and nobody tells the third", moveTwo},
	{"all nodes get other addresses", func(w *world) { w.moveSome(func() []*harness.Node { return w.c.Nodes }) }},
	{"the same addresses are dealt out anew", dealOut},
	{"a copied folder is started beside its original", copyBeside},
	{"a copied folder is started while its original is paused", copyWhilePaused},
	{"one folder is put back from a backup", putOneBack},
	{"two folders are put back from backups", putTwoBack},
	{"all folders move to other disks", moveAllFolders},
	{"nodes that were tried out alone are listed together", listTogether},
	{"a staging file holds a line of production", stagingLine},
	{"a staging node has the name of a production node", sameName},
	{"no volume is mounted at boot", noVolumes},
	{"one volume is not mounted at boot", oneVolume},
	{"two of three machines are lost for good", loseMajority},
	{"a new feature is used while one node is not upgraded", upgrade},
	{"one node grows to three", grow},
	{"a node is cut off for 12 s", cutOff},
	{"a backup is restored while a lock run waits", restoreWhileWaiting},
	{"a waiting lock run stands still for longer than its ttl", pauseWhileWaiting},
	{"the backup of another cluster is restored", restoreStaging},
	{"a node has no file descriptors left", noFiles},
	{"a supervisor signals each node twice", signalTwice},
}

func (w *world) moveSome(which func() []*harness.Node) {
	w.start(nil)
	nodes := which()
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		w.move(n, harness.FreeAddr(w.t))
	}
	w.tell()
	for _, n := range nodes {
		n.Start()
	}
	w.whole()
	for _, n := range w.c.Nodes { // the others read the new address when they start
		n.Kill()
		n.Start()
		w.whole()
	}
}

func moveTwo(w *world) {
	w.start(nil)
	for _, n := range w.c.Nodes[:2] {
		n.Kill()
	}
	for _, n := range w.c.Nodes[:2] {
		w.move(n, harness.FreeAddr(w.t))
		n.Start()
	}
}

func dealOut(w *world) {
	w.start(nil)
	var addrs []string
	for _, n := range w.c.Nodes {
		n.Kill()
		addrs = append(addrs, n.PeerAddr)
	}
	for i, n := range w.c.Nodes {
		w.move(n, addrs[(i+1)%len(addrs)])
	}
	w.tell()
	for _, n := range w.c.Nodes {
		n.Start()
	}
}

// clone returns a second machine with a copy of a node's folder.
func (w *world) clone(of *harness.Node) *harness.Node {
	n := w.c.Add(of.ID + "-clone")
	n.ID, n.Dir, n.Expect = of.ID, w.copyFolder(of), maps.Clone(of.Expect)
	w.move(n, n.PeerAddr)
	return n
}

func (w *world) forget(n *harness.Node) {
	w.c.Nodes = slices.DeleteFunc(w.c.Nodes, func(x *harness.Node) bool { return x == n })
}

func copyBeside(w *world) {
	w.start(nil)
	original := w.c.Follower()
	n := w.clone(original)
	n.Start()
	said := w.awaitWord(n, 20*time.Second)
	if n.Running() || said == "" {
		w.t.Errorf("two processes run as %s", n.ID)
	}
	w.t.Logf("the copy says: %s", said)
	w.forget(n)
	w.write(3)
	for _, n := range w.c.Nodes { // the process that has the vote must have everything that was acknowledged
		n.Kill()
		w.write(1)
		n.Start()
		w.whole()
	}
}

func copyWhilePaused(w *world) {
	w.start(nil)
	original := w.c.Follower()
	n := w.clone(original)
	original.Pause()
	n.Start()
	w.c.AwaitReady(n)
	w.write(3)
	original.Resume()
	w.c.Await("the original to end", func() error {
		if original.Running() {
			return fmt.Errorf("two processes run as %s", original.ID)
		}
		return nil
	})
	w.t.Logf("the original says: %s", w.awaitWord(original, time.Second))
	w.forget(original)
}

func putOneBack(w *world) {
	w.start(nil)
	n := w.c.Follower()
	backup := w.copyFolder(n)
	w.write(5)
	w.c.AwaitSameState()
	n.Kill()
	w.rename(n.Dir, n.Dir+".broken")
	w.rename(backup, n.Dir)
	n.Start()
	if said := w.awaitWord(n, 20*time.Second); said != "" {
		w.follow(n, said)
	}
}

func putTwoBack(w *world) {
	w.start(nil)
	backups := map[*harness.Node]string{}
	for _, n := range w.c.Nodes[:2] {
		backups[n] = w.copyFolder(n)
	}
	w.write(5)
	w.c.AwaitSameState()
	for n := range backups {
		n.Kill()
	}
	w.leaderless(w.c.Nodes[2])
	for n, backup := range backups {
		w.rename(n.Dir, n.Dir+".broken")
		w.rename(backup, n.Dir)
		n.Start()
	}
	for n := range backups {
		if said := w.awaitWord(n, 20*time.Second); said != "" {
			w.follow(n, said)
		}
	}
}

func moveAllFolders(w *world) {
	w.start(nil)
	for _, n := range w.c.Nodes {
		n.Kill()
	}
	for _, n := range w.c.Nodes {
		dir := w.copyFolder(n)
		w.rename(n.Dir, n.Dir+".old")
		n.Dir = dir
		n.Start()
	}
}

func listTogether(w *world) {
	w.c = harness.New(w.t, harness.Options{Binary: w.node})
	all := maps.Clone(w.c.Nodes[0].Expect)
	alone, pair := w.c.Nodes[0], w.c.Nodes[1:]
	alone.Expect = map[string]string{alone.ID: alone.PeerAddr}
	for _, n := range pair {
		delete(n.Expect, alone.ID)
		n.Start()
	}
	alone.Start()
	w.c.AwaitReady()
	for _, n := range pair {
		n.Kill()
	}
	alone.Kill()
	for _, n := range w.c.Nodes {
		n.Expect = maps.Clone(all)
		n.Start()
	}
	w.c.AwaitReady(pair...)
	said := w.awaitWord(alone, 20*time.Second)
	if said == "" {
		w.t.Errorf("%s and %s, %s are two clusters, and all say that they are ready", alone.ID, pair[0].ID, pair[1].ID)
	}
	w.writes(pair[0])
	if w.writes(alone) {
		w.t.Errorf("both clusters take writes")
	}
	w.follow(alone, said)
}

// staging starts nodes whose configurations contain a node of production.
func (w *world) staging(ids ...string) (nodes []*harness.Node) {
	production := w.c.Nodes[2]
	expect := map[string]string{production.ID: production.PeerAddr}
	for _, id := range ids {
		n := w.c.Add("staging-" + id)
		n.ID = id
		expect[id] = n.PeerAddr
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.Expect = maps.Clone(expect)
		n.Start()
	}
	return nodes
}

func stagingLine(w *world) {
	w.start(nil)
	before := w.members()
	staging := w.staging("s1", "s2", "s3", "s4")
	for _, n := range staging {
		if said := w.awaitWord(n, 10*time.Second); said == "" {
			w.t.Errorf("%s is ready in a cluster that does not expect it", n.ID)
		}
	}
	if now := w.members(); !slices.Equal(now, before) {
		w.t.Errorf("the members of production were %v and are %v", before, now)
	}
	for _, n := range staging { // the staging cluster is deleted
		n.Kill()
		w.forget(n)
	}
}

func sameName(w *world) {
	w.start(nil)
	n := w.staging("n1")[0]
	said := w.awaitWord(n, 10*time.Second)
	if said == "" {
		w.t.Errorf("a second node n1 is ready")
	}
	if deletes.MatchString(said) {
		w.follow(n, said) // this ends the healthy n1
	}
	n.Kill()
	w.forget(n)
}

func noVolumes(w *world) {
	w.start(nil)
	for _, n := range w.c.Nodes {
		n.Kill()
		if w.node == "" { // another build may not have the setting
			n.Settings["existing"] = "true" // as the log of the first start advises
		}
	}
	for _, n := range w.c.Nodes {
		w.rename(n.Dir, n.Dir+".unmounted")
		n.Start()
	}
	for _, n := range w.c.Nodes {
		if said := w.awaitWord(n, 5*time.Second); w.node == "" && !strings.Contains(said, " volume") {
			w.t.Errorf("the advice of %s does not mention the volume: %q", n.ID, said)
		}
	}
	w.writes(w.c.Nodes[0]) // an empty cluster acknowledges this. It is gone when the volumes are back
	for _, n := range w.c.Nodes {
		n.Kill()
		w.rename(n.Dir, n.Dir+".empty")
		w.rename(n.Dir+".unmounted", n.Dir)
		n.Start()
	}
}

func oneVolume(w *world) {
	w.start(nil)
	n := w.c.Follower()
	n.Kill()
	w.rename(n.Dir, n.Dir+".unmounted")
	n.Start()
	if said := w.awaitWord(n, 20*time.Second); said != "" {
		w.follow(n, said)
	}
}

func loseMajority(w *world) {
	w.start(nil)
	w.c.AwaitSameState()
	survivor := w.c.Nodes[0]
	for _, n := range w.c.Nodes {
		n.Kill()
	}
	for _, n := range w.c.Nodes[1:] {
		n.Wipe()
	}
	survivor.Start()
	w.leaderless(survivor)
	answer, err := w.c.Send(w.t.Context(), survivor, harness.Request{Method: http.MethodGet, Path: "/v1/cluster/backup?consistency=" + api.Stale})
	if err != nil || answer.Status != http.StatusOK {
		w.t.Errorf("no backup of what is left: %d %v", answer.Status, err)
	}
	survivor.Kill()
	for _, more := range [][]string{nil, {"-yes"}} {
		log := survivor.Dir + ".recover.log"
		p := harness.Exec(w.t, survivor.Binary, log, nil, append([]string{"recover", "-config", survivor.Config()}, more...)...)
		if code := p.Wait(w.t, harness.ReadyWithin); code != 0 {
			w.t.Fatalf("recover %v: exit %d: %s", more, code, p.Output())
		}
		w.t.Log(p.Output())
	}
	for _, n := range w.c.Nodes {
		n.Start()
	}
}

func grow(w *world) {
	w.c = harness.New(w.t, harness.Options{Binary: w.node, Settings: map[string]string{"min_voters": "1"}})
	all := maps.Clone(w.c.Nodes[0].Expect)
	first := w.c.Nodes[0]
	first.Expect = map[string]string{first.ID: first.PeerAddr}
	first.Start()
	w.c.AwaitReady()
	w.write(3)
	first.Kill()
	first.Expect = all
	for _, n := range w.c.Nodes {
		n.Start()
	}
}

// upgrade always begins with the current sources, because the next build is made from them.
func upgrade(w *world) {
	w.c = harness.New(w.t, harness.Options{Prompt: true})
	for _, n := range w.c.Nodes {
		n.Start()
	}
	w.whole()
	w.write(3)
	become := func(n *harness.Node, binary string) {
		n.Term()
		if code := n.Wait(); code != 0 {
			w.t.Errorf("%s exits with %d", n.ID, code)
		}
		n.Binary = binary
		n.Start()
		w.whole()
		w.write(1)
	}

	next := w.nextBuild()
	become(w.c.Nodes[0], next)
	become(w.c.Nodes[1], next)
	w.c.Await("a leader of the next build", func() error { // a leader of the old build would accept the command, as always
		if leader := w.c.Leader(); leader == w.c.Nodes[2] {
			answer, err := w.c.Send(w.t.Context(), leader, harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"})
			return fmt.Errorf("%s leads: %d %v", leader.ID, answer.Status, err)
		}
		return nil
	})
	if out, code := w.run("outbox", "pause", "--all"); code == 0 || !strings.Contains(out, "node n3 runs") {
		w.t.Errorf("a command that n3 does not know: exit %d, %s", code, out)
	}
	become(w.c.Nodes[2], next)
	if out, code := w.run("outbox", "pause", "--all"); code != 0 {
		w.t.Errorf("all nodes are upgraded, and the command is refused: %s", out)
	}
}

// nextBuild returns the path of a build with a higher feature level, which it needs for pausing the outbox.
func (w *world) nextBuild() string {
	original := filepath.Join(harness.Root(w.t), "fsm", "level.go")
	text, err := os.ReadFile(original)
	if err != nil {
		w.t.Fatal(err)
	}
	changed := strings.Replace(string(text), fmt.Sprintf("\tLevel = %d\n", fsm.Level), fmt.Sprintf("\tLevel = %d\n", fsm.Level+1), 1) +
		"\nfunc (PauseOutbox) level() int { return Level }\n"
	dir := w.t.TempDir()
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{original: filepath.Join(dir, "level.go.txt")}})
	if err == nil {
		err = errors.Join(os.WriteFile(filepath.Join(dir, "level.go.txt"), []byte(changed), 0o600), os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return harness.Build(w.t, "", "cmd/node", "-overlay", filepath.Join(dir, "overlay.json"))
}

// backLimit limits how long a node may wait for new entries after it was cut off. With raft alone, it would wait nearly
// as long as it was cut off.
const backLimit = 3 * time.Second

func cutOff(w *world) {
	w.c = harness.Start(w.t, harness.Options{Binary: w.node, Links: true})
	w.write(3)
	n, others := w.c.Follower(), []*harness.Node(nil)
	others = w.c.Others(n)
	for _, o := range others { // no packet arrives, and no connection is refused
		w.c.Links.Stall(n.ID, o.ID)
		w.c.Links.Stall(o.ID, n.ID)
	}
	for end := time.Now().Add(12 * time.Second); time.Now().Before(end); {
		w.write(1)
		rest(w.t.Context(), 50*time.Millisecond) // a cluster accepts at most 1,000 services
	}
	if w.c.Ready(n) == nil {
		w.t.Errorf("%s has been cut off for 12 s and says that it is ready", n.ID)
	}
	w.c.Links.HealAll()
	back, last := time.Now(), w.written[len(w.written)-1]
	w.c.Await("the entries", func() error {
		answer, err := w.c.Send(w.t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/v1/services/" + last + "?consistency=" + api.Stale})
		if err != nil {
			return err
		}
		return answer.Into(nil)
	})
	took := time.Since(back)
	w.t.Logf("entries %s after the node was back", took.Round(time.Millisecond))
	if took > backLimit {
		w.t.Errorf("the node was back for %s before it had the entries", took.Round(time.Millisecond))
	}
}
