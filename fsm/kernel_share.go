package fsm

// One access token may take half of each limit. Sessions, locks, waits, idempotency clients and pending events always
// have that rule: see roomFor. For the quotas here it holds if the op says so (Caller.Shares), because entries of level 0
// were applied without it. A row counts for the token that created it, whoever changes it later.
const (
	quotaNone            quota = "" // only the bytes of the rows are counted
	quotaResults         quota = "stored results"
	quotaAudit           quota = "audit entries"
	quotaKeptTickets     quota = "waiting and recently ended tickets"
	quotaServices        quota = "services"
	quotaInstances       quota = "live and recently ended instances"
	quotaRollouts        quota = "rollouts"
	quotaCleanups        quota = "cleanups"
	quotaMappings        quota = "mappings"
	quotaPauses          quota = "pauses"
	quotaPrepared        quota = "prepared transactions"
	quotaDead            quota = "dead letters"
	quotaReconciliations quota = "reconciliations"
	quotaRunning         quota = "running reconciliations"
)

// countTables says which token each row counts for.
func (s *State) countTables() {
	k := s.kernel
	countRows(k, s.sessions, quotaNone, func(_ string, v *Session) uint64 { return Caller{Token: v.Token}.Counted() })
	countRows(k, s.stored, quotaNone, func(key string, _ *storedResult) uint64 { return scopeToken(key) })
	countRows(k, s.auditEntries, quotaAudit, func(_ uint64, v *AuditEntry) uint64 { return Caller{Token: v.Token}.Counted() })
	countRows(k, s.grants, quotaNone, func(_ string, v *Grant) uint64 { return k.tokenOf[v.Session] })
	countRows(k, s.tickets, quotaKeptTickets, func(_ uint64, v *Ticket) uint64 { return v.Creator })
	countRows(k, s.services.services, quotaServices, func(_ string, v *Service) uint64 { return v.Creator })
	countRows(k, s.instances, quotaInstances, func(_ string, v *Instance) uint64 { return v.Creator })
	countRows(k, s.rollouts, quotaRollouts, func(_ uint64, v *Rollout) uint64 { return v.Creator })
	countRows(k, s.cleanups, quotaCleanups, func(_ uint64, v *Cleanup) uint64 { return v.Creator })
	countRows(k, s.mappings, quotaMappings, func(_ string, v *Mapping) uint64 { return v.Creator })
	countRows(k, s.pauses, quotaPauses, func(_ string, v *Pause) uint64 { return v.Creator })
	countRows(k, s.events, quotaNone, func(_ string, v *Event) uint64 { return v.By })
	countRows(k, s.prepared, quotaPrepared, func(_ uint64, v *Prepared) uint64 { return v.By })
	countRows(k, s.dead, quotaDead, func(_ string, v *DeadLetter) uint64 { return v.Creator })
	countRows(k, s.reconciliations, quotaReconciliations, func(_ uint64, v *Reconciliation) uint64 { return v.Creator })
}

// tally counts the rows of a table, and their bytes, by token.
type tally struct {
	kernel  *kernel
	of      quota
	tokenOf func(record) uint64 // nil: the table is not counted
}

func countRows[K ordered, V any](k *kernel, t table[K, V], of quota, tokenOf func(K, *V) uint64) {
	t.(*rowTree[K, V]).tally = tally{k, of, func(r record) uint64 {
		stored := r.(*row[K, V])
		return tokenOf(stored.key, &stored.value)
	}}
}

// enter counts a row that is new in its table.
func (t *tally) enter(r record) {
	if t.tokenOf != nil {
		n := r.noted()
		n.token = t.tokenOf(r)
		t.add(n.token, 1, int(n.size))
	}
}

func (t *tally) add(token uint64, rows, bytes int) {
	if token == 0 {
		return
	}
	if t.of != quotaNone {
		t.kernel.take(token, t.of, rows)
	}
	t.kernel.weigh(token, bytes)
}

// recount counts the rows that were read from a snapshot.
func (t *collection[K]) recount() {
	t.tree.Scan(func(_ K, r record) bool { t.tally.enter(r); return true })
}

func (k *kernel) weigh(token uint64, bytes int) {
	if token == 0 || bytes == 0 {
		return
	}
	if k.bytesOf[token] += bytes; k.bytesOf[token] == 0 {
		delete(k.bytesOf, token)
	}
}

// SizeOf returns the part of Size that counts for an access token. As with Size, no command may depend on it.
func (s *State) SizeOf(token uint64) int { return s.bytesOf[token] }

// creator returns the token that the rows of the command under way count for, or 0.
func (k *kernel) creator() uint64 {
	if !k.caller.Shares {
		return 0
	}
	return k.caller.Counted()
}

// exceeds reports whether a token would have more than its share with n more.
func (k *kernel) exceeds(token uint64, of quota, n, capacity int) bool {
	return token != 0 && k.shares[quotaUse{token, of}]+n > capacity/2
}

// hasShare reports whether the caller has all of a limit that one token may have.
func (k *kernel) hasShare(of quota, capacity int) bool {
	return k.exceeds(k.creator(), of, 1, capacity)
}

func refuseShare(of quota) Result {
	return refuse(CodeTokenShare, "the access token has half of all "+string(of)+" that the cluster can hold, which is the most for one token")
}

// roomInHistory makes room in a table whose oldest rows give way: a caller that has its share loses its own oldest row
// that is over, so that it cannot push out those of others. It reports false if there is none.
func roomInHistory[V any](k *kernel, t table[uint64, V], capacity int, over func(V) bool) bool {
	rows := t.(*rowTree[uint64, V])
	if !k.hasShare(rows.tally.of, capacity) {
		return true
	}
	oldest := uint64(0) // ids begin at 1
	rows.tree.Scan(func(id uint64, r record) bool {
		if r.noted().token == k.creator() && over(r.(*row[uint64, V]).value) {
			oldest = id
		}
		return oldest == 0
	})
	_, deleted := t.delete(oldest)
	return deleted
}

// runsShare reports whether a token runs all the reconciliations that one may run.
func (s *cachesync) runsShare(token uint64) bool {
	if token == 0 {
		return false
	}
	running := 0
	s.reconciliations.ascend(0, func(_ uint64, p Reconciliation) bool {
		if p.State == ReconciliationRunning && p.Creator == token {
			running++
		}
		return true
	})
	return running >= ReconciliationsRunningMax/2
}

// roomForResults deletes the caller's oldest stored results until n more fit into its share.
func (k *kernel) roomForResults(n int) {
	for token := k.creator(); k.exceeds(token, quotaResults, n, k.capacity.keys) && k.agesOf[token] != nil; {
		oldest, _ := k.agesOf[token].oldest()
		k.forget(oldest)
	}
}

// countStored counts a result for its token. It must be newer than all that are counted.
func (k *kernel) countStored(key string, v storedResult) {
	token := scopeToken(key)
	if token == 0 {
		return
	}
	if k.agesOf[token] == nil {
		k.agesOf[token] = &ages{}
	}
	k.agesOf[token].add(v.Order, key)
	k.take(token, quotaResults, v.len())
}

func (k *kernel) uncountStored(key string, v storedResult) {
	token := scopeToken(key)
	if token == 0 {
		return
	}
	if k.agesOf[token].remove(v.Order); k.agesOf[token].len() == 0 {
		delete(k.agesOf, token)
	}
	k.take(token, quotaResults, -v.len())
}
