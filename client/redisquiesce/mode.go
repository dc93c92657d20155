package redisquiesce

// mode says how a job relates to its owner and to other callers.
type mode struct {
	alone  bool // it waits for no other load
	shared bool // its owner may join other jobs, and other callers may join it
	inline bool // it runs in its owner's goroutine, and ends with the owner's context
}

// circumstances has the facts about a call that decide the mode of its job.
type circumstances struct {
	keys           int
	hasBatchLoader bool
	isImpatient    bool // the caller has waited for too many loads, or suspects a cycle
	hasSlot        bool // the caller is a loader that has a slot of the direct loads
	isClosed       bool // the Cache is closed
}

// modeOf takes the first lookup of the job's batch.
func modeOf(first *lookup, c circumstances) (m mode) {
	// If loads that have a slot waited for other jobs, which may need a slot, all of them could wait for each other.
	mayDeadlock := c.hasSlot && !first.needsRefresh()
	m.alone = c.isImpatient || first.neverCached || mayDeadlock

	// Batches share loads through leases, whose waits have a limit. Only AllowStale must do so without Redis too.
	isSingle := c.keys == 1 && !c.hasBatchLoader
	sharesWithoutRedis := first.allowStale > 0 && first.skipsRedis()
	m.shared = !m.alone && (isSingle || sharesWithoutRedis)

	// A batch loader is a closure of its request, so it must not outlive the call. A refresh must be able to outlive it.
	servesOnlyOwner := m.alone && !first.needsRefresh()
	isGetManyAfterClose := first.ofGetMany && c.isClosed
	m.inline = c.hasBatchLoader || servesOnlyOwner || isGetManyAfterClose
	return m
}
