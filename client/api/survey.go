package api

// SurveyRequest starts or continues a search of Redis for the keys in which an application caches a table, or all tables.
type SurveyRequest struct {
	Table  string `json:"table,omitempty" maxLength:"129" doc:"TABLE or DATABASE.TABLE. Default: the name of the cache if the route has one, and otherwise all tables"`
	Source string `json:"source,omitempty" maxLength:"63" doc:"MySQL server. Default: the only one"`
	Target string `json:"target,omitempty" maxLength:"63" doc:"Redis server. Default: the only one"`
	ID     string `json:"id,omitempty" maxLength:"64" doc:"That of the last response. If the leader does not know it, the search starts again"`
}

// Survey is the progress or the result of that search. It only proposes templates: a person has to name them in a [CacheRequest].
type Survey struct {
	ID     string `json:"id"`
	Done   bool   `json:"done" doc:"If it is not, repeat the request with the id"`
	Table  string `json:"table" doc:"Empty in a survey of all tables"`
	Source string `json:"source"`
	Target string `json:"target"`

	Database int    `json:"database" doc:"The number of the target's database"`
	Keys     uint64 `json:"keys" doc:"Keys that Redis has in all of its databases"`
	Examined uint64 `json:"examined" doc:"Those whose names were read; at most a million of each database"`
	Partial  bool   `json:"partial,omitempty" doc:"The target's database has more keys than were examined"`

	Templates []SurveyedTemplate `json:"templates,omitempty" doc:"Those with the best evidence come first"`
	Uncovered []UncoveredKeys    `json:"uncovered,omitempty" doc:"The most frequent forms of the keys that no template covers"`
	Notes     []string           `json:"notes,omitempty" doc:"What could not be examined"`

	Waits   bool              `json:"waits,omitempty" doc:"It has not begun, because the leader is busy with other surveys"`
	Presets []SurveyedPreset  `json:"presets,omitempty" doc:"The known applications that were found"`
	Names   map[string]string `json:"names,omitempty" doc:"For each table of the templates, a name that no cache has yet"`
}

// SurveyedPreset is a known application, for which Quiesce has a list of templates.
type SurveyedPreset struct {
	Name      string   `json:"name"`
	TriedWith string   `json:"tried_with" doc:"The versions with which the list was tried"`
	LeavesOut []string `json:"leaves_out,omitempty" doc:"What stays stale, each as a sentence"`
}

// Values of [SurveyedTemplate.Evidence].
const (
	EvidenceValue = "value" // the values contain texts, the id or the columns of their rows
	EvidenceKey   = "key"   // only the names of the keys fit the table
)

// SurveyedTemplate is a form of keys that seems to cache the table.
type SurveyedTemplate struct {
	Template string `json:"template" doc:"A key with the names of columns in braces"`
	Database int    `json:"database" doc:"A cache can only have the keys of its target's database"`
	Keys     uint64 `json:"keys" doc:"Examined keys of this form"`
	Example  string `json:"example" doc:"One of these keys"`

	Evidence string `json:"evidence" enum:"value,key" doc:"value: the values show their rows; see holds. key: only the names fit the table"`
	Sampled  int    `json:"sampled" doc:"Keys that were read"`
	Agreeing int    `json:"agreeing" doc:"Those of them that have this evidence"`

	Format    string `json:"format" doc:"Of the values, in words, such as JSON"`
	ExpiresMs uint64 `json:"expires_ms,omitempty" doc:"The longest time to live among the keys that were read; absent if one never expires"`
	Caution   string `json:"caution,omitempty" doc:"Why these keys may not be a cache, so that removing them would lose data"`
	Cache     string `json:"cache,omitempty" doc:"The cache that has these keys already"`

	Table       string `json:"table,omitempty" doc:"The table whose changes should invalidate these keys"`
	Tie         string `json:"tie,omitempty" doc:"Another template that fits these keys equally well"`
	Prefix      bool   `json:"prefix,omitempty" doc:"The template is the prefix of a query cache, whose SQL names the table"`
	Preset      string `json:"preset,omitempty" doc:"The name of the preset that lists the template"`
	MayBeAbsent bool   `json:"may_be_absent,omitempty" doc:"The preset says that Redis need not have such a key"`

	Holds   string `json:"holds,omitempty" enum:"id,columns,unknown,rows,column" doc:"What the values hold, unless it is texts of their rows. id: only the primary key. columns: fields with the names of most columns. unknown: the keys of this prefix are hashed. rows: a list of rows. column: only one column"`
	Rowless int    `json:"rowless,omitempty" doc:"Those of the keys that were read which have a value, but no row"`
	Column  string `json:"column,omitempty" doc:"The column that the values hold, if they hold only one"`
	Doubt   string `json:"doubt,omitempty" enum:"wrapped,unnamed,siblings,counter,no_expiry,single" doc:"The kind of the caution, unless it is about a word or a type. wrapped: the values have more than the row. unnamed: they only share text with it, and the keys do not name the table. siblings: a fixed key is one of several similar keys. counter: an integer never expires, or its key does not name the table. no_expiry: most keys with a row never expire. single: the only key may fit by chance"`
}

// Values of [SurveyedTemplate.Doubt].
const (
	DoubtWrapped  = "wrapped"
	DoubtUnnamed  = "unnamed"
	DoubtSiblings = "siblings"
	DoubtCounter  = "counter"
	DoubtNoExpiry = "no_expiry"
	DoubtSingle   = "single"
)

// Values of [SurveyedTemplate.Holds].
const (
	HoldsID      = "id"
	HoldsColumns = "columns"
	HoldsUnknown = "unknown"
	HoldsRows    = "rows"
	HoldsColumn  = "column"
)

// UncoveredKeys is a form of keys that cannot be derived from a row of the table.
type UncoveredKeys struct {
	Form     string `json:"form" doc:"With * for the parts that vary or may be secret"`
	Database int    `json:"database" doc:"The number of the database that has them"`
	Keys     uint64 `json:"keys"`
	Related  bool   `json:"related" doc:"The name of the table occurs in the keys, so they may go stale when it changes"`

	Reason   string `json:"reason,omitempty" enum:"no_row,java,version_key,fits" doc:"no_row: the key fits the template, but has no row. fits: the keys have another form, but a text in the template matches them. java: the keys are in Java's serialization. version_key: removing the key of the template probably retires them"`
	Template string `json:"template,omitempty" doc:"The one that the reason is about"`
	Prefix   string `json:"prefix,omitempty" doc:"The keys are hashed, and seem to be a cache that can be removed by this prefix"`
}

// Values of [UncoveredKeys.Reason].
const (
	UncoveredNoRow      = "no_row"
	UncoveredFits       = "fits"
	UncoveredJava       = "java"
	UncoveredVersionKey = "version_key"
)
