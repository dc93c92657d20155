package protocol

// This file is the model of protocol_test.go for rows that are taken from the binary log. An application commits three times, and each
// commit is logged before it is visible. Node 0 leads first, and node 1 takes over at any time, from the stored position. Node 0 may
// go on for one more batch. A repair has the row read once, at any time. The key must not only end right: it must never go back, and
// never be ahead of what MySQL shows.

// imageRules are the rules of that protocol. Each ablation changes one of them.
type imageRules struct {
	unawaited          bool // an image is delivered before its commit is visible
	beforeEnd          bool // an image counts although its batch does not reach the end of the log that was asked for
	endOutlivesRead    bool // an end counts although a read of the row has ended since
	endOutlivesEpoch   bool // or although the node has begun an epoch since
	imageBesideAnEvent bool // an image is delivered although another batch has its row
}

type imageBatch struct {
	step    uint8
	upTo    uint8 // the last commit that it passes; 0 for an event
	settles bool  // it has the row's newest event
	value   uint8
	imaged  bool
	inEpoch bool
}

type imageNode struct {
	batches  [2]imageBatch // that of the stream, and that of an event
	passed   uint8
	hasEpoch bool
	end      uint8 // where the log ended when the node last asked
	endValid bool
}

type imageWorld struct {
	logged, visible, cached uint8
	position, leader        uint8
	pending                 bool // the row has an event
	nodes                   [2]imageNode

	repaired, formerBegan bool // each happens once
	wrong                 bool // the key has gone back, or has been ahead
}

const imageCommits = 3

// exploreImages follows all possible steps until one is wrong. imaged reports whether any has written an image.
func exploreImages(r imageRules) (states int, imaged, wrong bool) {
	seen := map[imageWorld]bool{}
	for open := []imageWorld{{}}; len(open) > 0; {
		w := open[len(open)-1].essence()
		open = open[:len(open)-1]
		if seen[w] {
			continue
		}
		seen[w] = true
		due := r.dueSteps(w)
		if w.wrong || len(due) == 0 && w.cached != w.visible {
			return len(seen), imaged, true
		}
		stream := w.nodes[w.leader].batches[0]
		imaged = imaged || stream.imaged && stream.step == done
		open = append(append(open, due...), r.mishaps(w)...)
	}
	return len(seen), imaged, false
}

// essence returns the state without what no later step depends on.
func (w imageWorld) essence() imageWorld {
	if w.leader == 1 {
		w.position = 0
	}
	if w.formerBegan {
		w.nodes[0].passed, w.nodes[0].endValid = 0, false
	}
	for i := range w.nodes {
		n := &w.nodes[i]
		if !n.endValid {
			n.end = 0
		}
		for j := range n.batches {
			if b := &n.batches[j]; b.step == done {
				b.value, b.inEpoch = 0, false
			}
		}
	}
	return w
}

// withEvent returns the state after an event for the row was logged.
func (w imageWorld) withEvent() imageWorld {
	w.pending = true
	w.nodes[w.leader].batches[1].settles = false
	return w
}

// dueSteps returns the states after each step that happens sooner or later.
func (r imageRules) dueSteps(w imageWorld) (next []imageWorld) {
	committed := w
	switch {
	case w.visible < w.logged:
		committed.visible++
		next = append(next, committed)
	case w.logged < imageCommits:
		committed.logged++
		next = append(next, committed)
	}
	for i := range uint8(len(w.nodes)) {
		for which, b := range w.nodes[i].batches {
			if b.step != idle {
				next = append(next, r.continueBatch(w, i, which))
			}
		}
	}
	n := w.nodes[w.leader]
	if w.leader == 0 && w.position < n.passed { // it matters only to the next leader
		moved := w
		moved.position = n.passed
		next = append(next, moved)
	}
	if w.pending && n.batches[1].step == idle && (n.batches[0].step == idle || r.imageBesideAnEvent) {
		claimed := w
		claimed.nodes[w.leader].batches[1] = imageBatch{step: second, settles: true}
		next = append(next, claimed)
	}
	return append(next, r.follow(w, w.leader)...)
}

// follow returns the states after a node has taken the next batch from its stream, which may be any way behind.
func (r imageRules) follow(w imageWorld, i uint8) (next []imageWorld) {
	n := w.nodes[i]
	limit := w.visible
	if r.unawaited {
		limit = w.logged
	}
	for upTo := n.passed + 1; upTo <= limit && n.batches[0].step == idle; upTo++ {
		taken := w
		needsEvent := (w.pending || n.batches[1].step != idle) && !r.imageBesideAnEvent
		switch {
		case !needsEvent:
			imaged := n.endValid && (n.end <= upTo || r.beforeEnd)
			taken.nodes[i].batches[0] = imageBatch{step: second, upTo: upTo, value: upTo, imaged: imaged}
		case i == w.leader:
			taken = w.withEvent()
			taken.position, taken.nodes[i].passed = upTo, upTo
		default:
			continue
		}
		next = append(next, taken)
	}
	return next
}

// mishaps returns the states after each step that may never happen.
func (r imageRules) mishaps(w imageWorld) (next []imageWorld) {
	if w.leader == 0 {
		elected := w
		elected.leader, elected.nodes[1] = 1, imageNode{passed: w.position}
		next = append(next, elected)
	}
	if w.leader == 1 && !w.formerBegan {
		unaware := w
		unaware.formerBegan = true
		next = append(next, r.follow(unaware, 0)...)
	}
	if !w.repaired && w.visible > 0 {
		repairing := w.withEvent()
		repairing.repaired = true
		next = append(next, repairing)
	}
	for i := range w.leader + 1 {
		if w.nodes[i].batches[0].step == idle { // a batch has the end that was known when it was taken
			asked := w
			asked.nodes[i].end, asked.nodes[i].endValid = w.logged, true
			next = append(next, asked)
		}
	}
	return next
}

// continueBatch is the next step of a batch: begin, read, apply, or settle. Only the leader can settle an event.
func (r imageRules) continueBatch(w imageWorld, i uint8, which int) imageWorld {
	if w.nodes[i].batches[which].step == second && !w.nodes[i].hasEpoch {
		w = r.beginEpoch(w, i)
	}
	n := &w.nodes[i]
	b := &n.batches[which]
	switch b.step {
	case second:
		b.inEpoch, b.step = true, third
	case third:
		if !b.imaged {
			b.value = w.visible
		}
		b.step = fourth
	case fourth:
		if !b.inEpoch {
			b.imaged, b.step = false, second
			break
		}
		w.wrong = w.wrong || b.value < w.cached || b.value > w.visible
		w.cached, b.step = b.value, done
	case done:
		if i == w.leader && b.settles {
			w.pending = false
		}
		n.passed = max(n.passed, b.upTo)
		n.endValid = n.endValid && (b.imaged || r.endOutlivesRead)
		*b = imageBatch{}
	}
	return w
}

func (r imageRules) beginEpoch(w imageWorld, i uint8) imageWorld {
	for j := range w.nodes {
		n := &w.nodes[j]
		n.hasEpoch, n.batches[0].inEpoch, n.batches[1].inEpoch = false, false, false
	}
	n := &w.nodes[i]
	n.hasEpoch = true
	if !r.endOutlivesEpoch {
		n.endValid, n.batches[0].imaged = false, false
	}
	return w
}
