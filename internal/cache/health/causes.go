package health

// The state stores the cause of a need or a miss as a text, which the nodes of earlier releases show as it is. The texts in this file
// also serve as codes, so they are part of the stored format and must never change. (TestCauses_StayAsTheyWereStored)
const (
	// CodeFlushed means that a marker is gone from a server that is still the same.
	CodeFlushed = "Redis was flushed, or has evicted keys"

	codeOutOfMemory = "Redis has used 90 % of its maxmemory, so the keys of some rows were not added"
	codeMemoryFreed = "Redis has room again for the keys that were left out"
	codeSpotted     = "a spot check has found keys that differ from the table"
	codeOrphansLeft = "keys of deleted rows are left in Redis"
	codeOtherType   = "a key of another type was not removed: " // the key and the remedy follow
)
