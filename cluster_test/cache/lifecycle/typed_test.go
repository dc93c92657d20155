package lifecycle

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// article is a model as a Go application declares it.
type article struct {
	ID        int        `json:"id"`
	Public    bool       `json:"public"`
	Digest    []byte     `json:"digest"`
	Price     float64    `json:"price"`
	Day       time.Time  `json:"day"`
	CreatedAt time.Time  `json:"created_at"`
	DeletedAt *time.Time `json:"deleted_at"`
	Comments  [1]struct {
		Hidden bool      `json:"hidden"`
		SentAt time.Time `json:"sent_at"`
	} `json:"comments"`
}

func TestCacheAdd_TypedValuesDecodeIntoWhatTheGoDriverReads(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "articles")
	s.exec(`CREATE TABLE @ (id INT PRIMARY KEY, public TINYINT(1), digest VARBINARY(8), price DECIMAL(6,2), day DATE,
			created_at DATETIME(3), deleted_at DATETIME)`,
		"CREATE TABLE comments (id INT PRIMARY KEY, article INT, hidden BOOL, sent_at DATETIME, FOREIGN KEY (article) REFERENCES @ (id))",
		// The times are in winter, in summer, in the hour that clocks skip, and in the one that they show twice.
		`INSERT INTO @ (id, created_at) VALUES (1, '2024-01-15 12:00:00.250'), (2, '2024-07-15 12:00:00'), (3, '2024-03-31 02:30:00'),
			(4, '2024-10-27 02:30:00')`,
		"UPDATE @ SET public = id % 2, digest = 0x00ff10, price = 12.50, day = DATE(created_at)",
		"INSERT INTO comments SELECT id, id, 1, created_at FROM @")

	s.quiesce("cache add @ --embed comments", 0, "where: {column: deleted_at, op: is_null}")
	const plain = `{"id":1,"public":1,"digest":"00ff10","price":12.50,"day":"2024-01-15","created_at":"2024-01-15 12:00:00.250","deleted_at":null,`
	if got := s.get("@:1"); !strings.HasPrefix(got, plain) {
		t.Errorf("without options the value is %s", got)
	}
	s.quiesce("cache add @ --zone Europe/Berlim", 64, `no time zone is called "Europe/Berlim"`)
	s.quiesce("cache add @ --zone Europe/Berlin --dry-run", 0, "no column has a format", "--typed")
	s.quiesce("cache add @ --typed --dry-run", 0, "taken as UTC", "--zone")
	s.quiesce("cache add @ --typed --zone Europe/Berlin", 0, "zone: from none to Europe/Berlin")
	s.exec("UPDATE @ SET deleted_at = created_at WHERE id = 2")
	s.quiesce("cache wait @", 0)

	db := open(t, s.dsn("app")+"?parseTime=true&loc=Europe%2FBerlin")
	for _, id := range []string{"1", "2", "3", "4"} {
		var read, cached article
		row := db.QueryRow("SELECT a.*, hidden, sent_at FROM articles a JOIN comments ON article = a.id WHERE a.id = ?", id)
		err := row.Scan(&read.ID, &read.Public, &read.Digest, &read.Price, &read.Day, &read.CreatedAt, &read.DeletedAt,
			&read.Comments[0].Hidden, &read.Comments[0].SentAt)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(s.get("@:"+id)), &cached); err != nil {
			t.Fatal(err)
		}
		want, _ := json.Marshal(read)
		got, _ := json.Marshal(cached)
		if string(got) != string(want) {
			t.Errorf("the cache has %s, want %s", got, want)
		}
	}
	s.quiesce("cache repair --dry-run @", 0)
	s.quiesce("export | tee exported.yaml", 0, "zone: Europe/Berlin")
	s.quiesce("diff -f exported.yaml", 0)
	s.quiesce("diff -f - <<< 'caches: {@: {embed: [comments], typed: true, zone: Europe/Berlin}}'", 0)

	out := s.addFile("live", "{table: @, zone: '+08:00', where: {column: deleted_at, op: is_null}, columns: [day, {name: digest, binary: hex}]}", "--typed")
	if strings.Contains(out, "is_null") || s.get("live:2") != "" || s.get("live:1") != `{"day":"2024-01-15T00:00:00+08:00","digest":"00ff10"}` {
		t.Errorf("with the advised condition the keys hold %q and %q:\n%s", s.get("live:1"), s.get("live:2"), out)
	}
}

func TestCompare_ReadsAnApplicationsTimesInTheZoneOfTheMapping(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "events")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, begins DATETIME)")
	s.unlogged("INSERT INTO @ VALUES (1, '2024-07-01 12:00:00')")
	s.redis.Do("SET", "events:1", `{"id":1,"begins":"2024-07-01T04:00:00Z"}`)
	s.quiesce(`apply --yes -f - <<< 'caches: {@: {adopt: ["@:{id}"], compare: ["@:{id}"], encoding: json, columns: [id, begins], zone: Asia/Shanghai}}'`, 0)
	s.quiesce("key check @ 1", 0, "equal")
}
