package lifecycle

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// An operated table has a cache that an operator adds, changes, adopts, repairs and removes at random, while keys are left
// over, overwritten and given other expiries. Whatever came before, a cache that is in step must have the same keys and expiries
// as one that is added afresh, under another prefix, with the same settings.

// choices has the values that the operator gives each flag of cache add.
var choices = map[string][]string{
	"mode":     {"write_through", "write_through", "write_through_if_present"},
	"encoding": {"json", "json", "hash"},
	"columns":  {"id,price", "id,price,owner", "id,owner"},
	"ttl":      {"0", "0", "2h", "12h", "168h"},
}

const (
	// expirySlack is longer than a run, and shorter than the difference between any two choices.
	expirySlack = time.Hour
	// noKey is the time to live of a key that does not exist.
	noKey time.Duration = -2
	// bystander is a key of another program, which does not have the cache's form.
	bystander = "@_lock:5"
)

// settings has a value for each of some flags.
type settings map[string]string

func (s settings) String() (flags string) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		flags += " --" + name + " " + s[name]
	}
	return flags
}

type operated struct {
	subject
	settings settings // of a cache that writes; nil if there is no cache, or an adopted one
	adopted  bool

	intruded []string // keys that another program has set while this cache existed
	deleted  []string // those of them that the operator has deleted
}

func newOperated(s *scene) *operated {
	s.exec("CREATE TABLE @ ("+columns+")", rowsOf(10))
	s.redis.Do("SET", s.named(bystander), "held")
	return &operated{subject: subject{scene: s}}
}

func (o *operated) step(r *rand.Rand) {
	key := o.key(1 + r.IntN(30))
	pick(r, []func(){
		func() { o.add(r) },
		func() { o.add(r) },
		func() { o.add(r) },
		func() { o.adopt(r) },
		func() { o.typeCommand("cache repair @") },
		func() { o.remove("") },
		func() { o.remove(" --keys" + maybe(r, " --owns-prefix")) },
		func() { o.change(r, "UPDATE @ SET price = $, owner = # WHERE id <= #") },
		func() { o.change(r, "DELETE FROM @ WHERE id = #") },
		func() { o.change(r, "REPLACE INTO @ (id, price, owner) VALUES (#, $, 1)") },
		func() { o.leaveOver(o.key(500 + r.IntN(30))) },
		func() { o.intrude(key) },
		func() { o.inRedis("EXPIRE", key, 30*24*3600) },
		func() { o.inRedis("PERSIST", key) },
	}, nil)()
}

func maybe(r *rand.Rand, flag string) string { return pick(r, []string{"", "", flag}, nil) }

func (o *operated) change(r *rand.Rand, statement string) {
	drawnStatements := drawn(r, []string{statement})
	o.events = append(o.events, drawnStatements...)
	o.exec(drawnStatements...)
}

func (o *operated) inRedis(command ...any) {
	o.events = append(o.events, fmt.Sprint(command[:2]))
	o.redis.Do(command...)
}

func (o *operated) intrude(key string) {
	o.inRedis("SET", key, pickled)
	if o.settings != nil {
		o.intruded = append(o.intruded, key)
	}
}

// removeOtherTypes does what the status asks for in words: a cache of hashes leaves a string of another program to a person.
func (o *operated) removeOtherTypes(hash bool) {
	for _, key := range o.intruded {
		if hash && o.get(key) == pickled && o.status().Reason == api.CacheDeadLetters {
			o.inRedis("DEL", key)
			o.deleted = append(o.deleted, key)
		}
	}
}

// leaveOver gives a row that does not exist a copy of another row's key.
func (o *operated) leaveOver(key string) { o.inRedis("COPY", o.key(30), key, "REPLACE") }

// typeCommand runs a command, and reports whether it has succeeded or changed the mapping. It may refuse, but not crash.
func (o *operated) typeCommand(arguments string) (tookEffect bool) {
	before := o.revision()
	result := o.try(arguments)
	after := o.revision()
	o.events = append(o.events, fmt.Sprintf("%s (exit code %d)", o.named(arguments), result.Code))
	if result.Code != 0 {
		o.t.Logf("$ %s\n%s", result.Command, result.Output)
	}
	metUndeliveredChange := result.Code == 75 && strings.Contains(result.Output, "changed during the comparison")
	if !slices.Contains([]int{0, 1, 64, 65, 66}, result.Code) && !metUndeliveredChange {
		o.t.Fatalf("%s ends with %d: %s\n  events: %q", result.Command, result.Code, result.Output, o.events)
	}
	return result.Code == 0 || before != after
}

// revision returns that of the table's mapping, or 0 if there is none. The rest of its record also changes without a command.
func (s *scene) revision() uint64 {
	var m api.Mapping
	shown := s.try("mapping show @ -o json")
	if shown.Code == 0 && json.Unmarshal([]byte(shown.Output), &m) != nil {
		s.t.Fatalf("the mapping is %s", shown.Output)
	}
	return m.Revision
}

// add gives a new cache all flags, and an existing one only some, so that it must keep the others.
func (o *operated) add(r *rand.Rand) {
	given := settings{}
	for _, name := range slices.Sorted(maps.Keys(choices)) {
		value, changes := pick(r, choices[name], nil), r.IntN(3) == 0
		if changes || o.settings == nil {
			given[name] = value
		}
	}
	command := fmt.Sprint("cache add @", given, maybe(r, " --owns-prefix"), maybe(r, " --no-schedule"))
	if !o.typeCommand(command) && !o.typeCommand(command+" --overwrite") {
		return
	}
	if o.settings == nil {
		o.settings = settings{}
	}
	maps.Copy(o.settings, given)
	o.adopted = false
}

func (o *operated) adopt(r *rand.Rand) {
	if o.typeCommand("cache adopt @ --overwrite --key '@:{id}'" + maybe(r, " --owns-prefix")) {
		o.settings = nil
		o.adopted = true
	}
}

func (o *operated) remove(flags string) {
	if o.typeCommand("cache rm @" + flags) {
		o.settings = nil
		o.adopted = false
	}
}

// judge follows the cache until it is right. If there is none, the operator adds one first.
func (o *operated) judge(r *rand.Rand) (outcome string) {
	if o.settings == nil && !o.adopted {
		o.add(r)
	}
	history := o.events
	defer func() { o.events = history }() // a later failure may have its cause in any of them
	switch {
	case o.adopted:
		outcome = o.judgeAdopted()
	case o.settings == nil:
		o.t.Fatalf("the cache cannot be added\n  events: %q", o.events)
	default:
		outcome = o.follow(false, o.afresh())
	}
	if o.get(bystander) != "held" {
		o.t.Errorf("the key of another program was touched\n  events: %q", history)
	}
	return outcome
}

// judgeAdopted requires that no row has a key after it has changed, as in a cache that was adopted afresh.
func (o *operated) judgeAdopted() string {
	history := o.events
	outcome := o.follow(false, func() string { return "" })
	o.deliver("UPDATE @ SET price = price + 1, owner = owner + 1")
	for _, key := range o.texts("SELECT CONCAT('@:', id) FROM @", 0) {
		if o.redis.Do("EXISTS", key) == int64(1) {
			o.t.Errorf("%s has stayed after its row has changed\n  events: %q", key, history)
			return silentlyWrong
		}
	}
	return outcome
}

// afresh fills another cache with the same settings, and returns a function that compares the operated one with it. Readers
// would fill a cache of mode write_through_if_present with the same values, so the other one always writes them all.
func (o *operated) afresh() (difference func() string) {
	same := maps.Clone(o.settings)
	same["mode"] = "write_through"
	readersFill := o.settings["mode"] != same["mode"]
	hash := same["encoding"] == "hash"
	prefix := o.named("afresh_@:")
	var fields []string // a hash keeps other fields, as the plan and the manual say
	if hash {
		fields = strings.Split(same["columns"], ",")
	}

	o.quiesce(fmt.Sprint("cache add afresh_@ --table @ --owns-prefix", same), 0)
	values := map[string]string{}
	expiries := map[string]time.Duration{}
	for _, d := range o.differences(prefix, fields, nil) {
		key := strings.TrimPrefix(d.Key, "afresh_")
		values[key] = d.Have
		expiries[key] = services.GoRedis(o.redis).PTTL(o.t.Context(), d.Key).Val()
	}
	o.quiesce("cache rm afresh_@ --keys", 0)
	if rows := o.number("SELECT COUNT(*) FROM @"); len(values) != rows {
		o.t.Fatalf("a fresh cache has %d keys for %d rows", len(values), rows)
	}

	return func() string {
		o.removeOtherTypes(hash)
		for _, d := range o.differences(o.table+":", fields, values) {
			asIfExpired := same["ttl"] != "0" && slices.Contains(o.deleted, d.Key)
			allowedAbsent := (readersFill || asIfExpired) && d.Have == ""
			foreign := d.Want == "" && d.Have == oracle.OtherType // without a row, such a key counts as another program's
			if !allowedAbsent && !foreign {
				return describe(d)
			}
		}
		if readersFill && same["ttl"] == "0" { // they choose the expiry
			return ""
		}
		for key, want := range expiries {
			left := services.GoRedis(o.redis).PTTL(o.t.Context(), key).Val()
			if left != noKey && (left-want).Abs() > expirySlack {
				return fmt.Sprintf("%s expires in %v, and afresh in %v", key, left, want)
			}
		}
		return ""
	}
}
