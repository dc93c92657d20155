package client

import (
	"context"
	"testing"
)

func TestNodes_LeaderThatDoesNotAnswerIsNotBelievedAtOnce(t *testing.T) {
	t.Parallel()
	n, err := newNodes([]string{"a:1", "b:1"}, false)
	if err != nil {
		t.Fatal(err)
	}
	var probed []string
	n.startProbe = func(at *node) { probed = append(probed, at.addr) }
	n.learn("http://leader:1")
	if got := n.pick(); got != "http://a:1" || len(probed) != 1 {
		t.Fatalf("picked %s before the leader had answered, and probed %v", got, probed)
	}
	n.heard("http://leader:1")
	n.learn("http://leader:1")
	if got := n.pick(); got != "http://leader:1" {
		t.Fatalf("picked %s", got)
	}
	n.failed("http://leader:1")
	n.learn("http://leader:1")
	if got := n.pick(); got != "http://a:1" {
		t.Errorf("picked %s, want a configured node", got)
	}
	n.learn("https://leader:1")
	if got := n.pick(); got != "http://a:1" || len(probed) != 1 {
		t.Errorf("another scheme was followed to %s, or probed: %v", got, probed)
	}
}

func TestKeys_SpanOfOutstandingNumbersIsBounded(t *testing.T) {
	t.Parallel()
	k := newKeys()
	for want := uint64(1); want <= outstandingMax; want++ {
		if seq, err := k.take(t.Context(), 1); err != nil || seq != want {
			t.Fatalf("took %d, %v; want %d", seq, err, want)
		}
	}
	for seq := uint64(2); seq <= outstandingMax; seq++ {
		k.answered(seq)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := k.take(ended, 1); err == nil {
		t.Fatal("a number was given although the lowest is outstanding: the cluster would refuse it")
	}
	k.answered(1)
	if seq, err := k.take(t.Context(), 1); err != nil || seq != outstandingMax+1 || k.acknowledged() != seq {
		t.Errorf("took %d, %v with %d acknowledged", seq, err, k.acknowledged())
	}
}

// A joined request has one number, and one result per operation.
func TestKeys_ResultsOfJoinedRequestsCountOneByOne(t *testing.T) {
	t.Parallel()
	k := newKeys()
	for seq := range uint64(3) {
		if got, _ := k.tryTake(outstandingMax / 4); got != seq+1 {
			t.Fatalf("took %d", got)
		}
	}
	if seq, _ := k.tryTake(outstandingMax/4 + 1); seq != 0 {
		t.Fatal("the cluster would refuse this one")
	}
	k.answered(2)
	if seq, _ := k.tryTake(outstandingMax/4 + 1); seq != 0 {
		t.Fatal("the cluster keeps the results of the second number until the first is settled")
	}
	k.answered(1)
	if seq, _ := k.tryTake(3 * outstandingMax / 4); seq != 4 {
		t.Fatalf("took %d after room was made", seq)
	}
}
