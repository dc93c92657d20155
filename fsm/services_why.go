package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// Why explains in one sentence why something does not proceed, with its causes. The caller adds the times when it shows
// them.
type Why struct {
	Text     string
	Since    uint64 // cluster time since when it is so; 0 if unknown
	Ends     uint64 // cluster time at which it ends by itself at the latest; 0 if unknown
	Next     string // what an operator can do, or ""
	Children []Why
	Past     bool // Text describes an event at the time Since, and not a lasting state
}

// whyChildrenMax is the number of causes that are listed.
const whyChildrenMax = 10

// shortened returns the causes, with a summary of those beyond the limit.
func shortened(causes []Why) []Why {
	if len(causes) <= whyChildrenMax {
		return causes
	}
	rest := len(causes) - whyChildrenMax + 1
	return append(causes[:whyChildrenMax-1:whyChildrenMax-1], Why{Text: fmt.Sprintf("And %d more.", rest)})
}

// WhyInstanceAlone is WhyInstance with the work that an ended instance has left behind. That is no cause of what a service or a rollout
// waits for, so their explanations do without it.
func (s *services) WhyInstanceAlone(v Instance) Why {
	w := s.WhyInstance(v)
	if v.EndedAt != 0 {
		w.Children = append(w.Children, v.whyUnfinished()...)
	}
	return w
}

// WhyInstance explains the state of an instance and what it waits for.
func (s *services) WhyInstance(v Instance) Why {
	name, now := v.Service+"/"+v.Name, v.since()
	if v.Failing != "" && (v.State == InstanceRegistered || v.State == InstanceReady) {
		return Why{Text: name + " fails its ready check" + because(v.Failing) + ".", Next: "Look at its log, or restart it: it needs no room in the budget."}
	}
	switch v.State {
	case InstanceRegistered:
		return Why{Text: name + " has started and is not ready yet.", Since: now, Next: "Look at its log: it is ready when it says so itself."}
	case InstanceReady:
		if s.awaitsSignOfLife(v) {
			return Why{Text: name + " has been ready for long enough, and becomes available with its next keepalive.", Since: v.AvailableAt,
				Next: "If this lasts for more than a few seconds, check that its process is running."}
		}
		if v.AvailableAt != 0 {
			return Why{Text: name + " is ready, and waits for its service's min-ready time.", Since: now, Ends: v.AvailableAt}
		}
		return Why{Text: name + " is available.", Since: now}
	case InstancePaused:
		return Why{Text: name + " is paused" + because(v.Reason) + ".", Since: now, Next: "quiesce instance resume " + text.Shell(name)}
	case InstanceQueued:
		return Why{Text: name + " waits for permission to stop.", Since: now, Ends: v.GrantBy, Children: s.whyNotGranted(v)}
	case InstanceDraining:
		return s.whyDraining(v)
	case InstanceDrained:
		return Why{Text: name + " has finished its work, and its process has not ended yet.", Since: now, Next: "Look at what its program does at the end."}
	}
	return s.whyGone(v)
}

// since returns when the instance entered its present state.
func (v Instance) since() uint64 {
	at := uint64(0)
	for _, m := range slices.Backward(v.History) {
		if m.State != v.State {
			break
		}
		at = m.At
	}
	return at
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

func (s *services) whyDraining(v Instance) Why {
	name := v.Service + "/" + v.Name
	w := Why{Text: name + " is stopping", Since: v.GrantedAt, Ends: v.DrainUntil}
	if v.Crash != "" {
		w.Text = v.describeFailure() + ", and is stopping"
	}
	if v.Phase != "" {
		w.Text += ", in phase " + v.Phase
	}
	for _, c := range v.Counters {
		if c.Name == "in_flight" && c.Value > 0 {
			w.Text += fmt.Sprintf(", with %d requests in flight", c.Value)
		}
	}
	w.Text += "."
	w.Children = v.whyUnfinished()
	if v.KillAt == 0 {
		w.Next = "It may take as long as its work takes. To cut what still runs in 30 s: quiesce instance drain " + text.Shell(name) + " --kill-in 30s"
	}
	return w
}

// whyUnfinished names the work that an instance waits for, or has left behind.
func (v Instance) whyUnfinished() (causes []Why) {
	for _, note := range v.Notes {
		causes = append(causes, Why{Text: note})
	}
	return causes
}

func (s *services) whyGone(v Instance) Why {
	name := v.Service + "/" + v.Name
	w := Why{Since: v.EndedAt}
	switch v.State {
	case InstanceLost:
		w.Text = name + " was lost: it sent no keepalive"
		if v.Phase != "" {
			w.Text += ", in phase " + v.Phase
		}
	case InstanceForced:
		w.Text = name + " did not stop in time, in phase " + v.Phase
	default:
		w.Text = name + " has stopped"
	}
	if v.Crash != "" {
		w.Text = v.describeFailure()
	}
	if next, times := s.lastSuccessor(v); times > 0 {
		switch {
		case times == 1 && !next.Available():
			w.Text += ". Its replacement is not available yet."
		case times == 1:
			w.Text += ". Its replacement is " + next.Service + "/" + next.Name + "."
		default:
			w.Text += fmt.Sprintf(". It was replaced %d times, last by %s/%s.", times, next.Service, next.Name)
		}
		if !next.Available() {
			w.Children = []Why{s.WhyInstance(next)}
		}
		return w
	}
	if service, ok := s.services.get(v.Service); ok && v.Served && v.Intent != IntentRemove && s.missing(service) > 0 {
		if next, started := s.starting(v.Service, v.Name); started {
			w.Text += ". Its replacement is not available yet."
			w.Children = []Why{s.WhyInstance(next)}
			return w
		}
		w.Text += ". Its replacement has not started."
		w.Next = "Look at what starts it: systemctl status, docker ps, kubectl get pods."
		return w
	}
	w.Text += "."
	return w
}

// lastSuccessor returns the newest replacement of an instance, and the number of replacements. A program that crashes
// at each start has many.
func (s *services) lastSuccessor(v Instance) (last Instance, times int) {
	for {
		next, ok := s.instances.get(v.Successor)
		if !ok {
			return v, times
		}
		v, times = next, times+1
	}
}

// whyNotGranted returns the reasons why a queued instance's drain is not granted.
func (s *services) whyNotGranted(v Instance) []Why {
	head, _ := s.drains.first(v.Service)
	first, _ := s.instances.get(head.name)
	cause := s.WhyNotTaken(first)
	if first.ID == v.ID {
		return []Why{cause}
	}
	text := fmt.Sprintf("It is number %d in the queue of %s, behind %s.", s.QueuePosition(v), v.Service, first.Name)
	return []Why{{Text: text, Children: []Why{cause}}}
}

// WhyNotTaken explains why an instance may not go out of service now. It is not part of a command's result, because
// results are stored and must not change when the wording does.
func (s *services) WhyNotTaken(v Instance) Why {
	service, _ := s.services.get(v.Service)
	if service.Freeze {
		return whyFrozen(service)
	}
	return s.whyNoRoom(service, v)
}

func whyFrozen(service Service) Why {
	return Why{Text: service.Name + " is frozen: nothing may stop.", Next: "quiesce service unfreeze " + text.Shell(service.Name)}
}

// whyNoRoom explains why the budget of a service does not allow an instance to stop now.
func (s *services) whyNoRoom(service Service, asks Instance) Why {
	expected := s.expected(service)
	required, available := service.required(expected), s.occupied[service.Name].available
	if required >= expected {
		return Why{Text: fmt.Sprintf("No instance of %s can ever stop with this budget: %d must stay available, of %s.",
			service.Name, required, instances(expected)),
			Next: fmt.Sprintf("Start another instance, or allow less: quiesce service set %s --max-unavailable 1", text.Shell(service.Name))}
	}
	w := Why{Text: fmt.Sprintf("%s has %d of its %s available, and must keep at least %d.", service.Name, available, instances(expected), required)}
	if required == 0 && available == 0 {
		w.Text = "No instance of " + service.Name + " is available."
	}
	for _, v := range s.members[service.Name] {
		if v.Served && !v.Available() && v.ID != asks.ID && len(w.Children) <= whyChildrenMax {
			w.Children = append(w.Children, s.whyUnavailable(*v))
		}
	}
	if missing := s.missing(service); missing > 0 {
		w.Children = append(w.Children, s.whyMissing(service, missing))
	}
	w.Children = shortened(w.Children)
	return w
}

// whyUnavailable explains why an instance is not available. It does not say what a queued one waits for, because that
// may be the instance that asks.
func (s *services) whyUnavailable(v Instance) Why {
	if v.State == InstanceQueued {
		v.State = InstanceReady
	}
	return s.WhyInstance(v)
}

func instances(n int) string {
	if n == 1 {
		return "1 instance"
	}
	return fmt.Sprintf("%d instances", n)
}

// whyMissing names the instances that ended last and have no replacement.
func (s *services) whyMissing(service Service, missing int) Why {
	ended := slices.DeleteFunc(s.lastEnded(service.Name), func(v *Instance) bool { return !v.Served || v.Intent == IntentRemove || v.Successor != "" })
	expected := s.expected(service)
	verb := "are"
	if missing == 1 {
		verb = "is"
	}
	w := Why{Text: fmt.Sprintf("%d of the %s of %s %s missing.", missing, instances(expected), service.Name, verb),
		Next: "Start what is missing. If fewer are enough from now on: quiesce service accept " + text.Shell(service.Name)}
	if expected == 1 {
		w.Text = "The only instance of " + service.Name + " is missing."
	}

	// Only the causes that the list keeps are explained.
	w.Children = append(w.Children, make([]Why, min(missing, len(ended)))...)
	for i := range min(len(w.Children), whyChildrenMax) {
		w.Children[i] = s.WhyInstance(*ended[i])
	}
	w.Children = shortened(w.Children)
	return w
}

// WhyService explains how many instances of a service may stop now, and why not more. It also names a recent crash.
func (s *services) WhyService(service Service) Why {
	w := s.whyBudget(service)
	working, _ := s.rollouts.get(s.working[service.Name])
	w.Children = slices.Concat(working.whyHeld(), w.Children, s.whyCrashed(service.Name), s.whySurplus(service))
	return w
}

func (s *services) whyBudget(service Service) Why {
	o := s.Occupancy(service.Name)
	switch {
	case service.Freeze:
		return whyFrozen(service)
	case o.Expected == 0:
		return Why{Text: "No instance of " + service.Name + " has been available yet."}
	case o.Room > 0 && o.Unavailable == 0 && o.Expected == 1:
		return Why{Text: "The only instance of " + service.Name + " is available, and it may stop now."}
	case o.Room > 0 && o.Unavailable == 0:
		return Why{Text: fmt.Sprintf("All %s of %s are available, and %d may stop now.", instances(o.Expected), service.Name, o.Room)}
	}
	w := s.whyNoRoom(service, Instance{})
	if o.Room > 0 {
		w.Text = strings.TrimSuffix(w.Text, ".") + fmt.Sprintf(", so %d may stop now.", o.Room)
	}
	return w
}

// WhyRollout explains the progress of a rollout and what it waits for.
func (s *services) WhyRollout(p Rollout) Why {
	name := fmt.Sprintf("Rollout %d", p.ID)
	switch p.State {
	case RolloutDraft:
		return Why{Text: name + " has not been started.", Since: p.CreatedAt, Next: fmt.Sprintf("quiesce rollout start %d", p.ID)}
	case RolloutSucceeded:
		return p.whyEnded(name + " has finished")
	case RolloutFailed:
		w := p.whyEnded(name + " has failed")
		if p.Condemned != nil {
			w.Next = s.adviseOnErrors(p)
		} else if p.Failure != "" {
			w.Next = "Look at that instance's log. Then install the former release or a fix, and start a new rollout."
		} else if step := p.failedStep(); step.Progress != nil && step.Progress.LacksOnlyAbsent {
			done := "All instances that run have been restarted. If the others"
			if p.Step < len(p.Steps)-1 {
				done = "Check whether the release keeps the missing instances from starting. If their hosts are down and"
			}
			w.Next = fmt.Sprintf("%s will return, retry with --halt-after %d. To lower the "+
				"expected number for good: quiesce service accept %s", done, max(step.Progress.Absent, step.Progress.Excused)+1, text.Shell(step.Service))
		} else if step.Progress != nil && step.Progress.Shortage != "" {
			w.Next = "Look at what starts the missing instances. If they are gone for good: quiesce service accept " + text.Shell(step.Service)
		}
		return w
	case RolloutCancelled:
		return p.whyEnded(name + " was cancelled")
	}
	step := p.Steps[p.Step]
	through := 0
	for _, t := range step.Targets {
		if t.State.through() {
			through++
		}
	}
	w := Why{Text: fmt.Sprintf("%s has finished %d of %s of %s.", name, through, instances(len(step.Targets)), step.Service), Since: p.StartedAt, Ends: p.DeadlineAt}
	w.Children = p.whyHeld()
	switch {
	case p.State == RolloutPaused:
		w.Children = append(w.Children, Why{Text: "It is paused" + because(p.Why) + ".", Next: fmt.Sprintf("quiesce rollout resume %d", p.ID)})
	case p.Stage == StageObserving:
		w.Children = append(w.Children, Why{Text: "It observes the canary before it continues.", Ends: p.ObserveTo})
	}
	causes := append(s.whyTargets(p, step), s.whyOthersAreDown(p, step)...)
	if step.Progress != nil && step.Progress.EarlierDueAt > s.counters.Now {
		causes = append(causes, Why{Text: "It waits for an earlier service, whose instances all fail their ready checks.", Ends: step.Progress.EarlierDueAt,
			Next: "quiesce instance ls"})
	}
	if step.Progress != nil && step.Progress.RoomDueAt != 0 {
		causes = append(causes, Why{Text: "It fails unless a failed instance comes back, because the budget has no room for another stop.",
			Ends: step.Progress.RoomDueAt, Next: fmt.Sprintf("To end it now: quiesce rollout cancel %d", p.ID)})
	}

	// If the rollout waits for an instance that it has not stopped, the service may have been scaled down.
	isWaiting := len(causes) == 0 || slices.ContainsFunc(step.Targets, func(t RolloutTarget) bool { return t.State == TargetWaiting })
	owesNothing := step.Progress != nil && step.Progress.Owed == 0
	if service, _ := s.services.get(step.Service); isWaiting && owesNothing && s.missing(service) > 0 {
		shortage := s.whyMissing(service, s.missing(service))
		shortage.Ends = p.VacancyDueAt
		causes = append(causes, shortage)
	}
	w.Children = shortened(append(w.Children, causes...))
	return w
}

// whyOthersAreDown explains the instances that the step will not restart, and that are paused, failing or stopping, unless a target
// names them already. They count against the wave, and the step cannot succeed without them.
func (s *services) whyOthersAreDown(p Rollout, step RolloutStep) (out []Why) {
	if step.Progress == nil {
		return nil
	}

	s.Members(step.Service, func(v Instance) bool {
		isFailing := v.Served && v.Failing != ""
		isNewAndDown := !p.isOutdated(&step, &v) && (v.State == InstancePaused || isFailing || v.Ticket != 0)
		isSparedAndStopping := slices.Contains(step.Progress.Spared, v.started()) && v.Ticket != 0 && !v.removed()
		isNamed := func(t RolloutTarget) bool { return t.State == TargetWaiting && t.Successor == v.ID }
		if (isNewAndDown || isSparedAndStopping) && !slices.ContainsFunc(step.Targets, isNamed) {
			out = append(out, s.WhyInstance(v))
		}
		return true
	})
	return out
}

func (p Rollout) whyEnded(outcome string) Why {
	if p.Why != "" {
		outcome += ": " + strings.TrimSuffix(p.Why, ".")
	}
	return Why{Text: outcome + ".", Since: p.EndedAt, Past: true}
}

// whyTargets explains the instances that a rollout waits for, or why the next one may not stop.
func (s *services) whyTargets(p Rollout, step RolloutStep) (out []Why) {
	var next Instance
	var lost []Why
	judgesNew := p.Counts || p.JudgesNew
	for _, t := range step.Targets {
		v, known := s.instances.get(t.ID)
		if !known || judgesNew && t.Successor != "" { // a long observation outlasts the row of the stopped instance
			v, known = s.instances.get(t.Successor)
		}
		switch {
		case !known:
		case t.lost() && t.State == TargetPending:
			lost = append(lost, Why{Text: step.Service + "/" + t.Name + " is lost, and may still be running.", Since: v.EndedAt, Ends: v.AwaitedUntil,
				Next: "The rollout fails unless it comes back or is replaced. If it is gone for good: quiesce service accept " + text.Shell(step.Service)})
		case t.State == TargetQueued, t.State == TargetDraining, t.State == TargetWaiting:
			w := s.WhyInstance(v)
			if v.AwaitedUntil != 0 || judgesNew && !v.State.Live() {
				w.Ends, w.Next = cmp.Or(v.AwaitedUntil, p.VacancyDueAt), strings.TrimSpace("The rollout fails if it does not come in time. "+w.Next)
			}
			out = append(out, w)
		case t.State == TargetPending && next.ID == "":
			next = v
		}
	}
	if len(out) > 0 || next.ID == "" || p.State != RolloutRunning || p.Stage == StageObserving || s.mayTake(next) {
		return append(out, lost...)
	}
	return append([]Why{s.WhyNotTaken(next)}, lost...)
}

// starting returns an instance of a service that has never been ready, preferably the one with a given name.
func (s *services) starting(service, name string) (found Instance, ok bool) {
	if v, live := s.Named(service, name); live && !v.Served {
		return v, true
	}

	// An instance with another name counts only if it does not continue an ended one of its own name.
	for _, v := range s.members[service] {
		if !v.Served && !s.awaitsName(service, v.Name) {
			return *v, true
		}
	}
	return found, false
}
