package fsm

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

// tree formats a Why as people read it, with times relative to now.
func tree(s *State, w Why, indent string) string {
	out := indent + w.Text
	if w.Since != 0 && w.Since < s.Now() {
		out += fmt.Sprintf(" [since %d]", s.Now()-w.Since)
	}
	if w.Ends != 0 {
		out += fmt.Sprintf(" [ends %d]", w.Ends-s.Now())
	}
	out += "\n"
	if w.Next != "" {
		out += indent + "> " + w.Next + "\n"
	}
	for _, cause := range w.Children {
		out += tree(s, cause, indent+"  ")
	}
	return out
}

func TestWhy_NamesTheCauseAndTheNextStep(t *testing.T) {
	t.Parallel()
	instance := func(id string) func(*State) Why {
		return func(s *State) Why { v, _ := s.Instance(id); return s.WhyInstance(v) }
	}
	service := func(s *State) Why { v, _ := s.Service("svc"); return s.WhyService(v) }
	rollout := func(s *State) (w Why) {
		s.Rollouts(0, func(p Rollout) bool { w = s.WhyRollout(p); return true })
		return w
	}
	restart := started(RolloutRules{Intent: RolloutRestart, Services: []string{"svc"}})
	settle := uint64(500)
	for _, x := range []struct {
		name  string
		c     PutService
		n     int
		do    func(s *State)
		about func(*State) Why
		want  string
	}{
		{"all is well", PutService{MaxUnavailable: 1}, 3, func(*State) {}, service, `
All 3 instances of svc are available, and 1 may stop now.`},
		{"the only one is there", PutService{MaxUnavailable: 1}, 1, func(*State) {}, service, `
The only instance of svc is available, and it may stop now.`},
		{"the only one is gone", PutService{MaxUnavailable: 1}, 1, func(s *State) {
			must(t, s, ExpireSession{ID: "si0", Generation: 1})
		}, service, `
No instance of svc is available.
  The only instance of svc is missing.
  > Start what is missing. If fewer are enough from now on: quiesce service accept svc
    svc/pod0 was lost: it sent no keepalive. Its replacement has not started.
    > Look at what starts it: systemctl status, docker ps, kubectl get pods.`},
		{"one never came back", PutService{MaxUnavailable: 1}, 3, func(s *State) {
			must(t, s, DrainInstance{ID: "i0", Intent: IntentRestart})
			finish(t, s, "i0")
			tick(t, s, 400_000)
			must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart, KillInMs: 9_000})
			tick(t, s, 1_000)
		}, instance("i1"), `
svc/pod1 waits for permission to stop. [since 1000] [ends 8000]
  svc has 2 of its 3 instances available, and must keep at least 2.
    1 of the 3 instances of svc is missing.
    > Start what is missing. If fewer are enough from now on: quiesce service accept svc
      svc/pod0 has stopped. Its replacement has not started. [since 401000]
      > Look at what starts it: systemctl status, docker ps, kubectl get pods.`},
		{"never with this budget", PutService{MinAvailable: 3, Replicas: 3}, 3, func(s *State) {
			must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart})
		}, instance("i1"), `
svc/pod1 waits for permission to stop.
  No instance of svc can ever stop with this budget: 3 must stay available, of 3 instances.
  > Start another instance, or allow less: quiesce service set svc --max-unavailable 1`},
		{"behind another one, in a frozen service", PutService{Freeze: SwitchOn}, 2, func(s *State) {
			must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart})
			must(t, s, DrainInstance{ID: "i0", Intent: IntentRestart})
		}, instance("i0"), `
svc/pod0 waits for permission to stop.
  It is number 2 in the queue of svc, behind pod1.
    svc is frozen: nothing may stop.
    > quiesce service unfreeze svc`},
		{"one is paused, one has just started, one is stopping", PutService{MaxUnavailable: 1, MinReadyMs: &settle}, 3, func(s *State) {
			tick(t, s, settle)
			must(t, s, PauseInstance{ID: "i0", Reason: "heap dump"})
			must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart, KillInMs: 1})
			v, _ := s.Instance("i1")
			must(t, s, ReportPhase{ID: "i1", Incarnation: v.Incarnation, Phase: "reject", Seq: 1, Counters: []Counter{{Name: "in_flight", Value: 2}},
				Unfinished: true, Notes: []string{"GET /export has run for 12 min"}})
			tick(t, s, 100)
			join(t, s, 3)
		}, service, `
svc has 1 of its 4 instances available, and must keep at least 3.
  svc/pod0 is paused (heap dump). [since 100]
  > quiesce instance resume svc/pod0
  svc/pod1 is stopping, in phase reject, with 2 requests in flight. [since 100] [ends 4901]
    GET /export has run for 12 min
  svc/pod3 is ready, and waits for its service's min-ready time. [ends 500]`},
		{"a rollout waits for a replacement", PutService{MaxUnavailable: 1}, 3, func(s *State) {
			must(t, s, restart)
			finish(t, s, "i0")
			tick(t, s, 96_000)
		}, rollout, `
Rollout 4 has finished 0 of 3 instances of svc. [since 96000]
  svc/pod0 has stopped. Its replacement has not started. [since 96000] [ends 24000]
  > The rollout fails if it does not come in time. Look at what starts it: systemctl status, docker ps, kubectl get pods.`},
		{"its replacements crash again and again", PutService{MaxUnavailable: 1}, 2, func(s *State) {
			for i := range 40 {
				must(t, s, ExpireSession{ID: fmt.Sprint("si", i*100), Generation: 1}) // all are named pod0
				join(t, s, (i+1)*100)
			}
		}, instance("i0"), `
svc/pod0 was lost: it sent no keepalive. It was replaced 40 times, last by svc/pod0.`},
		{"a rollout finds no room", PutService{MaxUnavailable: 1}, 3, func(s *State) {
			must(t, s, ExpireSession{ID: "si2", Generation: 1})
			must(t, s, restart)
		}, rollout, `
Rollout 4 has finished 0 of 3 instances of svc.
  svc has 2 of its 3 instances available, and must keep at least 2.
    1 of the 3 instances of svc is missing.
    > Start what is missing. If fewer are enough from now on: quiesce service accept svc
      svc/pod2 was lost: it sent no keepalive. Its replacement has not started.
      > Look at what starts it: systemctl status, docker ps, kubectl get pods.
  svc/pod2 is lost, and may still be running. [ends 120000]
  > The rollout fails unless it comes back or is replaced. If it is gone for good: quiesce service accept svc`},
		{"a paused rollout", PutService{MaxUnavailable: 1}, 1, func(s *State) {
			must(t, s, restart)
			s.Rollouts(0, func(p Rollout) bool { must(t, s, PauseRollout{ID: p.ID, Reason: "lunch"}); return false })
		}, rollout, `
Rollout 2 has finished 0 of 1 instance of svc.
  It is paused (lunch).
  > quiesce rollout resume 2
  svc/pod0 is stopping.
  > It may take as long as its work takes. To cut what still runs in 30 s: quiesce instance drain svc/pod0 --kill-in 30s`},
	} {
		s := fleet(t, x.c, x.n)
		tick(t, s, 60_000)
		x.do(s)
		if got := strings.TrimSpace(tree(s, x.about(s), "")); got != strings.TrimSpace(x.want) {
			t.Errorf("%s:\n%s\nwant%s", x.name, got, x.want)
		}
	}
}

// checkWhy asks for the reasons of everything. One instance's reason may be another instance, and this chain must end.
func checkWhy(s *State) error {
	var err error
	judge := func(w Why) bool {
		if w.Text == "" || !utf8.ValidString(w.Text) {
			err = fmt.Errorf("a cause without a sentence: %+v", w)
		}
		return err == nil
	}
	s.Instances("", func(v Instance) bool { return judge(s.WhyInstance(v)) })
	s.Services("", func(v Service) bool { return judge(s.WhyService(v)) })
	s.Rollouts(0, func(p Rollout) bool { return judge(s.WhyRollout(p)) })
	return err
}

// Two instances that have just started and are asked to stop block each other.
func TestWhy_TwoThatWaitForEachOther(t *testing.T) {
	t.Parallel()
	settle := uint64(500)
	s := fleet(t, PutService{MaxUnavailable: 1, MinReadyMs: &settle}, 2)
	must(t, s, DrainInstance{ID: "i0", Intent: IntentRestart})
	must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart})
	if err := checkWhy(s); err != nil {
		t.Error(err)
	}
}
