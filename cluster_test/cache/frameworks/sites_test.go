package frameworks

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// edit is a change by plain SQL, and the page that shows it. In both, # stands for the number of the round.
type edit struct {
	what, sql, path string
	shows           string // or, after a !, what the page no longer shows
}

var edits = map[string][]edit{
	"wordpress": {
		{"the site's name", "UPDATE wp_options SET option_value = 'Lights #' WHERE option_name = 'blogname'", "/", "Lights #"},
		{"a title", "UPDATE wp_posts SET post_title = 'Title #.' WHERE ID = 101", "/?p=101", "Title #."},
		{"a new post", "INSERT INTO wp_posts (post_author, post_date, post_date_gmt, post_modified, post_modified_gmt, post_title, post_content, " +
			"post_excerpt, to_ping, pinged, post_content_filtered) VALUES (1, '2024-02-0#', '2024-02-0#', NOW(), NOW(), 'News #.', '', '', '', '', '')",
			"/", "News #."},
		{"a withdrawn post", "UPDATE wp_posts SET post_status = 'draft' WHERE ID = 104 + #", "/", "!Post number @"},
		{"the name of a tag", "UPDATE wp_terms SET name = 'tag-#.' WHERE slug = 'label2'", "/?p=102", "tag-#."},
		{"a new tag", "INSERT INTO wp_term_relationships SELECT 103, term_taxonomy_id, 0 FROM wp_term_taxonomy JOIN wp_terms USING (term_id) " +
			"WHERE slug = 'label@'", "/?p=103", ">label@<"},
		{"a comment", "UPDATE wp_comments SET comment_content = 'Changed #.' WHERE comment_post_ID = 101", "/?p=101", "Changed #."},
		{"a new comment", "INSERT INTO wp_comments (comment_post_ID, comment_author, comment_date, comment_date_gmt, comment_content) " +
			"VALUES (102, 'Cem', NOW(), NOW(), 'Further #.')", "/?p=102", "Further #."},
		{"an author's name", "UPDATE wp_users SET display_name = 'Ann #.' WHERE ID = 1", "/?p=104", "Ann #."},
		{"an author's biography", "UPDATE wp_usermeta SET meta_value = 'Writes #.' WHERE meta_key = 'description'", "/?p=104", "Writes #."},
	},
	"mediawiki": {
		{"the source of a page", "UPDATE mw_text SET old_text = 'Source #.' WHERE old_id = 3", "/index.php?title=Topic_2&action=raw", "Source #."},
		{"the text of a page", "UPDATE mw_text SET old_text = 'Text #.' WHERE old_id = 4; " +
			"UPDATE mw_page SET page_random = RAND() WHERE page_title = 'Topic_3'", "/index.php?title=Topic_3", "Text #."},
		{"a user's name", "UPDATE mw_user SET user_real_name = 'Ann #.' WHERE user_name = 'Ann'", whoAmI + "&uiprop=realname", "Ann #."},
		{"a link to another wiki", "UPDATE mw_interwiki SET iw_url = 'https://new#.example.test/$1' WHERE iw_prefix = 'lamps'",
			"/api.php?format=json&action=parse&contentmodel=wikitext&text=[[lamps:Lamp]]", "new#.example.test"},
	},
	"typeorm": {
		{"a product", "UPDATE products SET name = 'Lamp #.' WHERE id = 4", "/1", "Lamp #."},
		{"a new product", "INSERT INTO products VALUES (90#, 'new-#', 'Novelty #.', 1, 2)", "/2", "Novelty #."},
		{"a removed product", "DELETE FROM products WHERE id = 4 * # + 2", "/3", "!Product number %."},
	},
}

const whoAmI = "/api.php?format=json&action=query&meta=userinfo"

// in returns the edit for a round. @ stands for the number of the round plus four, and % for four times that number plus two.
func (e edit) in(round int) edit {
	numbers := strings.NewReplacer("#", fmt.Sprint(round), "@", fmt.Sprint(round+4), "%", fmt.Sprint(4*round+2))
	return edit{e.what, numbers.Replace(e.sql), e.path, numbers.Replace(e.shows)}
}

func (s *site) shows(e edit) bool {
	text, gone := strings.CutPrefix(e.shows, "!")
	return strings.Contains(s.mustPage(e.path, nil), text) != gone
}

// playEdits makes each edit of a site after its page was cached. It returns those that the page does not show in time, or no
// longer shows at the end.
func (s *site) playEdits(round int, within time.Duration) (stale []string) {
	for _, e := range edits[s.name] {
		e = e.in(round)
		if s.shows(e) {
			s.t.Fatalf("%s shows %s before the change", s.name, e.what)
		}
		s.exec("USE shop; " + e.sql)
		for deadline := time.Now().Add(within); !s.shows(e) && time.Now().Before(deadline); {
			_ = pause.For(s.t.Context(), 50*time.Millisecond)
		}
		if !s.shows(e) {
			stale = append(stale, s.name+": "+e.what)
		}
	}
	return stale
}

// ownData matches the keys of MediaWiki that are no cache. Its keys jobqueue:WIKI:hasjobs are one, and expire within seconds.
var ownData = regexp.MustCompile(`MWSession|jobqueue:\w+:[hlz]-`)

// The applications are adopted only with the file that the survey prints.
func TestLong_PagesOfApplicationsFollowTheirTables(t *testing.T) {
	tier.Long(t)
	if os.Getenv("QUIESCE_FRAMEWORKS") == "" {
		long.NotRun(t, "the applications, which make frameworks fetches")
	}
	w := newWorld(t, 3, false)
	wiki := w.startMediaWiki()
	sites := []*site{w.startWordPress(), wiki, w.startTypeORM()}
	survey := w.surveyCommand() + " --confirm 50ms"
	long.Case(t, "a survey finds no stale key before any change", func(*testing.T) {
		for _, e := range edits["wordpress"] {
			sites[0].mustPage(e.path, nil)
		}
		w.want(survey, 0, "No stale key was found")
	})
	long.Case(t, "without Quiesce, pages stay stale", func(t *testing.T) {
		for _, s := range sites {
			stale := s.playEdits(1, 0)
			total.StalePagesWithoutQuiesce += len(stale)
			if t.Logf("%d of %d are stale: %q", len(stale), len(edits[s.name]), stale); len(stale) == 0 {
				t.Errorf("%s caches nothing", s.name)
			}
		}
	})
	long.Case(t, "a survey finds the stale values of WordPress", func(*testing.T) {
		w.want(survey, 65, "post_title (1)", "display_name (1)", "comment_content", "wp:terms:{term_id} wp_terms")
	})
	foreign := w.dump()
	w.want("quiesce cache adopt --target cache | tee caches.yaml", 0, "This looks like WordPress", "This looks like MediaWiki", "'typeorm:SELECT'")
	long.Case(t, "the file of the survey is applied", func(*testing.T) {
		w.want("grep -v '^ *#' caches.yaml", 0, "!jobqueue", "!MWSession")
		w.want("quiesce apply -f caches.yaml --yes", 0, "wp:posts:{ID} are compared")
		w.want("quiesce diff -f caches.yaml", 0)
		w.awaitFollowing("")
	})
	planted := w.plantAmongFile()
	for _, s := range sites {
		long.Case(t, s.name+" shows each change", func(t *testing.T) {
			stale := s.playEdits(2, settleWithin)
			planted.check(t)
			total.Applications++
			if total.StalePages += len(stale); len(stale) > 0 {
				t.Errorf("these stay stale: %q", stale)
			}
		})
	}
	long.Case(t, "the user is still logged in, and the jobs are still queued", func(t *testing.T) {
		now := w.dump()
		kinds := map[string]bool{}
		for key, value := range foreign {
			kind, _, _ := strings.Cut(ownData.FindString(key), ":")
			_, there := now[key]
			kinds[kind] = true
			if kind != "" && (!there || (kind == "jobqueue" && len(now[key]) < len(value))) { // the wiki itself renews sessions and adds jobs
				total.ForeignKeysTouched++
				t.Errorf("%s was touched", key)
			}
		}
		if who := wiki.mustPage(whoAmI, nil); !kinds["MWSession"] || !kinds["jobqueue"] || !strings.Contains(who, `"Ann"`) {
			t.Errorf("Redis had %v, and the user is %s", kinds, who)
		}
	})
	long.Case(t, "an adoption among other data leaves it, and stops no barrier", planted.adoptAgain)
	long.Case(t, "repairs delete the keys of deleted rows, and no other data", func(t *testing.T) {
		sites[0].mustPage("/?p=104", nil)
		w.wantKept("wp:posts:104")
		planted.truncate(t, "wp_posts", "wp_users", "wp_options", "mw_text", "mw_interwiki")
		w.wantGone("wp:posts:104")
	})
	long.Case(t, "a list is fresh among a million other keys, also after a change of leader", func(*testing.T) { sites[2].timeLists() })
}

// timeLists measures how long the page of TypeORM takes to show a commit.
func (s *site) timeLists() {
	const fill = "for i = 1, 10000 do redis.call('SET', 'other:' .. ARGV[1] .. ':' .. i, 'x') end"
	for batch := range 100 {
		s.redis.Do("EVAL", fill+" return 1", 0, batch)
	}
	freshAfter := func(name string) int64 {
		s.mustPage("/1", nil)
		s.exec("UPDATE shop.products SET name = '" + name + "' WHERE id = 4")
		committed := time.Now()
		for !strings.Contains(s.mustPage("/1", nil), name) {
			if time.Since(committed) > harness.ReadyWithin {
				s.t.Fatalf("the list does not show %s", name)
			}
			_ = pause.For(s.t.Context(), 2*time.Millisecond)
		}
		return time.Since(committed).Milliseconds()
	}
	for n := range 20 {
		total.ListFreshMaxMs = max(total.ListFreshMaxMs, freshAfter(fmt.Sprintf("Timed %d.", n)))
	}
	s.cluster.Leader().Kill()
	total.ListFreshAfterFailoverMs = freshAfter("After the failover.")
	s.want("quiesce cache adopt --target cache 2>&1 | grep -v '^ *#'", 0, "examined", "!adopt:")
}
