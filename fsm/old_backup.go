package fsm

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"
)

// Backups of release 51764f6 are converted as they are read. No other file of this package knows their words.

// legacyBackupLevel is the backupLevel of that release.
const legacyBackupLevel = 5

// legacyWords has the tables, states, classes and codes that were renamed since.
var legacyWords = map[string]string{
	"acts": "audit", "doubts": "needs", "passes": "reconciliations", "plans": "rollouts",

	"held": string(ReconciliationAwaitingApproval), "extras": string(ApproveOrphans), "extra": "orphan",

	"limit_mismatch": string(CodeLockHeld),
	"pass_ended":     string(CodeReconciliationEnded),
	"pass_held":      string(CodeAwaitingApproval),
	"pass_not_found": string(CodeReconciliationNotFound),
	"pass_not_held":  string(CodeNoApprovalNeeded),
	"pass_running":   string(CodeReconciliationRunning),
	"place_unknown":  string(CodeServerUnknown),
	"plan_not_found": string(CodeRolloutNotFound),
	"plan_running":   string(CodeRolloutRunning),
	"plan_state":     string(CodeRolloutState),
	"plans_full":     string(CodeRolloutsFull),
	"stores_full":    string(CodeServersFull),
}

func presentWord[S ~string](word S) S { return cmp.Or(S(legacyWords[string(word)]), word) }

// readLegacySnapshot returns the rows of a snapshot as they were written, whose digest its backup names, and the state
// that they are today.
func readLegacySnapshot(in *bufio.Reader) (written, s *State, err error) {
	old, s := &kernel{}, New()
	conversions := []func() error{
		legacyTable(old, "nodes", s.nodes.put, unchanged),
		legacyTable(old, "sessions", s.sessions.put, presentSession),
		legacyTable(old, "locks", s.grants.put, unchanged),
		legacyTable(old, "tickets", s.tickets.put, unchanged),
		legacyTable(old, "delays", s.delays.put, unchanged),
		legacyTable(old, "stored", s.stored.put, presentStored),
		legacyTable(old, "acked", s.acked.put, func(client string, v acknowledged) (string, acknowledged) { return anonymous(client), v }),
		legacyTable(old, "modified", s.modified.put, func(table string, v uint64) (string, uint64) { return presentWord(table), v }),
		legacyTable(old, "acts", s.auditEntries.put, unchanged),
		legacyTable(old, "services", s.services.services.put, unchanged),
		legacyTable(old, "instances", s.instances.put, presentInstance),
		legacyTable(old, "records", s.records.put, unchanged),
		legacyTable(old, "plans", s.rollouts.put, unchanged),
		legacyTable(old, "cleanups", s.cleanups.put, unchanged),
		legacyTable(old, "mappings", s.mappings.put, unchanged),
		legacyTable(old, "events", s.events.put, unchanged),
		legacyTable(old, "dead", s.dead.put, unchanged),
		legacyTable(old, "prepared", s.prepared.put, unchanged),
		legacyTable(old, "pauses", s.pauses.put, unchanged),
		legacyTable(old, "stores", s.servers.put, unchanged),
		legacyTable(old, "doubts", s.needs.put, unchanged),
		legacyTable(old, "passes", s.reconciliations.put, presentReconciliation),
		legacyTable(old, "schedules", s.schedules.put, unchanged),
	}

	written = &State{kernel: old}
	if err := written.scanSnapshot(in, readSection); err != nil {
		return nil, nil, err
	}

	for _, convert := range conversions {
		err = errors.Join(err, convert())
	}
	if err != nil {
		return nil, nil, err
	}

	s.counters = old.counters
	s.expectLegacyInstances()
	s.reindex()
	return written, s, nil
}

// legacyTable adds a table to the old state, and returns the function that converts its rows after they were read.
func legacyTable[K ordered, Old, New any](old *kernel, name string, put func(K, New), convert func(K, Old) (K, New)) func() error {
	rows := newTable[K, cbor.RawMessage](old, name)
	return func() (err error) {
		var first K
		rows.ascend(first, func(key K, encoded cbor.RawMessage) bool {
			var v Old
			if err = rowsMode.Unmarshal(encoded, &v); err != nil {
				err = fmt.Errorf("section %s: %w", name, err)
				return false
			}
			put(convert(key, v))
			return true
		})
		return err
	}
}

func unchanged[K, V any](key K, v V) (K, V) { return key, v }

// anonymous returns an idempotency key in the scope of callers without a token. The release had no tokens.
func anonymous(key string) string { return string(Caller{Token: CallerAnonymous}.scope(nil)) + key }

func presentSession(id string, v Session) (string, Session) {
	v.Token = CallerAnonymous
	return id, v
}

func presentInstance(id string, v Instance) (string, Instance) {
	v.Counted = countOf(v).staying > 0
	return id, v
}

// expectLegacyInstances stores how many instances each service should have. The release counted them anew each time:
// those that stay, and those whose replacement is awaited.
func (s *services) expectLegacyInstances() {
	s.instances.ascend("", func(_ string, v Instance) bool {
		if v.Counted || v.Served && v.AwaitedUntil != 0 {
			r, _ := s.records.get(v.Service)
			r.Service, r.Highs = v.Service, []High{{N: uint32(r.highest()) + 1}}
			s.records.put(v.Service, r)
		}
		return true
	})
}

// legacyStored is a storedResult with explanations for people, which are no longer stored.
type legacyStored struct {
	_                         struct{} `cbor:",toarray"`
	Fingerprint, Order, Until uint64
	Client                    string
	Seq                       uint64
	Result                    struct {
		Result
		Detail   string `cbor:"2,keyasint"`
		Instance *struct {
			InstanceResult
			Outlook  cbor.RawMessage `cbor:"8,keyasint"`
			Blockers cbor.RawMessage `cbor:"9,keyasint"`
		} `cbor:"13,keyasint"`
	}
}

func presentStored(key string, old legacyStored) (string, storedResult) {
	v := storedResult{Fingerprint: old.Fingerprint, Order: old.Order, Until: old.Until, Seq: old.Seq, Result: old.Result.Result}
	v.Result.Code = presentWord(v.Result.Code)
	if old.Client != "" {
		v.Client = anonymous(old.Client)
	}
	if old.Result.Instance != nil {
		v.Result.Instance = &old.Result.Instance.InstanceResult
	}
	if r := v.Result.Reconciliation; r != nil {
		r.State = presentWord(r.State)
	}
	return anonymous(key), v
}

// legacyPass is a Reconciliation with shorter arrays.
type legacyPass struct {
	Reconciliation
	Counts struct {
		_                                                                        struct{} `cbor:",toarray"`
		Rows, Equal, FormatOnly, Hot, Stale, Missing, WrongType, NoTTL, Repaired uint64
	} `cbor:"9,keyasint"`
	Samples []struct {
		_                                struct{} `cbor:",toarray"`
		PK, Key, Class, Expected, Actual string
	} `cbor:"12,keyasint"`
}

func presentReconciliation(id uint64, old legacyPass) (uint64, Reconciliation) {
	v, c := old.Reconciliation, old.Counts
	v.State, v.ApprovalFor = presentWord(v.State), presentWord(v.ApprovalFor)
	v.Counts = ReconciliationCounts{Rows: c.Rows, Equal: c.Equal + c.FormatOnly, FormatOnly: c.FormatOnly, InFlight: c.Hot,
		Stale: c.Stale, Missing: c.Missing, WrongType: c.WrongType, NoTTL: c.NoTTL, Repaired: c.Repaired}
	for _, d := range old.Samples {
		v.Samples = append(v.Samples, Difference{PK: d.PK, Key: d.Key, Class: presentWord(d.Class), Expected: d.Expected, Actual: d.Actual})
	}
	return id, v
}
