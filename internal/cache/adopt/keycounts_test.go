package adopt

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestFormsOf_CutsWhereAColumnMayStand(t *testing.T) {
	for key, want := range map[string]string{
		":1:product:42":                              ":1:product:{a}",
		"product_42_price":                           "product_{a}_price",
		"product_slug_red-lamp":                      "product_slug_{a}",
		"user:email:Ann@example.test":                "user:email:{a}",
		"products::SimpleKey [1,2]":                  "products::SimpleKey [{a},{b}]",
		"shop:7:order:9:lines":                       "shop:{a}:order:{b}:lines",
		"{user:5}:profile":                           "{{user:{a}}}:profile",
		"order/123e4567-e89b-12d3-a456-426655440000": "order/{a}",
		"товар:чайник":                               "товар:{a}",
	} {
		var templates []string
		for _, form := range appendWithHoles(formsOf(key), key, segmentsOf(key), 2) {
			templates = append(templates, templateOf(form, []string{"a", "b"}))
		}
		if !slices.Contains(templates, want) {
			t.Errorf("%s has no form %s among %q", key, want, templates)
		}
	}
}

func TestStemOf_IsInTheSingularAndThePlural(t *testing.T) {
	for table, key := range map[string]string{
		"products": "Product:1", "categories": "category:1", "shop_product": "products:1", "wp_posts": "post:1", "addresses": "address:1",
		"order_items": "orderItem:1", "users_2": "user:1",
	} {
		if c := newKeyCounts([]string{table}, nil); !c.namesTable(key) || c.namesTable("session:1") {
			t.Errorf("the stem %q of %s does not tell %s from a session", c.stems[table], table, key)
		}
	}
}

func nineLetters() string {
	text := ""
	for len(text) < 9 { // a random text may have fewer
		text += letters(rand.Text())
	}
	return text[:9]
}

func TestCensus_KeepsFrequentFormsAmongManyOthers(t *testing.T) {
	tier.Full(t)
	c := newKeyCounts([]string{"products"}, nil)
	c.add("products:all")
	for i := range 2 * groupsMax {
		c.add(fmt.Sprintf("limit:%s:%s", nineLetters(), nineLetters()))
		if i%1000 == 0 {
			c.add(fmt.Sprint("product:", i))
		}
	}
	if len(c.forms) > groupsMax || len(c.shapes) > groupsMax {
		t.Errorf("it has %d forms and %d shapes", len(c.forms), len(c.shapes))
	}
	if first := c.forms.ranked()[0]; first.name != "product:"+hole || first.keys != 2*groupsMax/1000 || c.shapes["products:all"] == nil {
		t.Errorf("the first form is %q with %d keys, and the list is %v", first.name, first.keys, c.shapes["products:all"])
	}
}

func TestShown_HidesWhatVariesOrMayBeSecret(t *testing.T) {
	c := newKeyCounts([]string{"products"}, nil)
	for _, key := range []string{":1:otp:493021", ":1:session:abcdefghijklmnopqrstuv", ":1:page:1", ":1:page:2", "qg:{a}", "bad\xff", "a\nb"} {
		c.add(key)
	}
	var shown []string
	for _, shape := range c.shapes.ranked() {
		shown = append(shown, shape.shown(nil))
	}
	if got, want := strings.Join(shown, " "), ":1:page:* :1:otp:* :1:session:*"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWithFamilies_JoinsOnlyLocales(t *testing.T) {
	var all []api.SurveyedTemplate
	for _, template := range []string{"p:{id}:en", "p:{id}", "p:{id}:pt-BR", "p:{id}:price", "p:{id}:de", "p:id:{id}", "fr/q/{id}", "it/q/{id}"} {
		all = append(all, api.SurveyedTemplate{Template: template, Keys: 2})
	}
	var got []string
	for _, x := range withFamilies(all) {
		got = append(got, fmt.Sprint(x.Template, " ", x.Keys))
	}
	if want := []string{"p:{id}:{de|en|pt-BR} 6", "p:{id} 2", "p:{id}:price 2", "p:id:{id} 2", "{fr|it}/q/{id} 4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMasked_HidesWhatLooksRandomAndKeepsWords(t *testing.T) {
	for text, want := range map[string]string{
		"user:42:reset:Zk3JdLw9QmXbT7aPcR2vYh8Ns5EoGu1Ki": "user:42:reset:*",
		"reset:KqJdLwQmXbTaPcRvYhNs":                      "reset:*",
		"session:123e4567-e89b-12d3-a456-426655440000":    "session:*",
		"products/42-20261201100000000000/price":          "products/42-*/price",
		"subscriptionPlans:7":                             "subscriptionPlans:7",
		"laravel_database_laravel_cache:product:42":       "laravel_database_laravel_cache:product:42",
	} {
		if got := masked(text); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}

func TestAlarmingWord_IsNotExplainedAwayByAnyName(t *testing.T) {
	for _, c := range []struct{ database, table, form, column, want string }{
		{"shop", "product_stock", "productStock:#", "id", ""},
		{"shop", "products", "product:stock:#", "id", "stock"},
		{"shop", "orders", "orderLock:#", "id", "lock"},
		{"shop", "sessions", "session:#", "id", "session"},
		{"shop", "sessions", "cache:session:#", "id", "session"},
		{"shop", "users", "user:token:#", "token", "token"},
		{"shop", "users", "cache:user:token:#", "token", ""},
		{"cart", "users", "cart:user:#", "id", "cart"},
		{"cart", "users", "cache:cart:user:id:#", "id", ""},
	} {
		x := table{stem: stemOf(c.table), spellings: spellingsOf(c.table), databaseSpellings: spellingsOf(c.database)}
		if got := x.alarmingWord(strings.ReplaceAll(c.form, "#", hole), []string{c.column}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func BenchmarkCensus(b *testing.B) {
	var tables []string
	for i := range 100 {
		tables = append(tables, fmt.Sprintf("item_%02d", i))
	}
	c := newKeyCounts(tables, []int{2})
	for i := 0; b.Loop(); i++ {
		c.add(fmt.Sprintf("cache:shop:item%02d:%s%d", i%100, []string{"id:", "sku:sku-"}[i/100%2], i*7919%5003))
	}
}

func TestCensus_FrequentFormHidesNoOther(t *testing.T) {
	c := newKeyCounts([]string{"orders"}, []int{2})
	for id := range 10 * frequentKeys {
		c.add(fmt.Sprintf("t:%d:order:%d", id%2, id))
	}
	c.add("t:1:order:no_A7")
	for form, want := range map[string]uint64{"t:#:order:#": 10*frequentKeys + 1, "t:0:order:#": 5 * frequentKeys, "t:1:order:no_#": 1} {
		if g := c.forms[strings.ReplaceAll(form, "#", hole)]; g == nil || g.keys != want {
			t.Errorf("%s is %+v, want %d keys", form, g, want)
		}
	}
}

func TestCensus_KeysWithSpacesDoNotDiluteAForm(t *testing.T) {
	c := newKeyCounts([]string{"posts", "tags"}, nil)
	for _, key := range []string{"posts:1", "posts:search red lamp", "tag:Red Lamp"} {
		c.add(key)
	}
	for form, want := range map[string]string{"posts:" + hole: "posts:1", "tag:" + hole: "tag:Red Lamp"} {
		if !slices.ContainsFunc(c.rankedForms(), func(g *group) bool { return g.name == form && slices.Equal(g.samples, []string{want}) }) {
			t.Errorf("the form %q does not have only the key %s", form, want)
		}
	}
}

func TestCensus_NumberOfATableIsNoID(t *testing.T) {
	c := newKeyCounts([]string{"item_00", "item_01", "item_02"}, nil)
	for _, key := range []string{"c:item00:7", "c:item_01:7", "c:item02:7", "c:item00:8"} {
		c.add(key)
	}
	if first := c.rankedForms()[0]; first.name != "c:item00:"+hole || c.forms["c:item"+hole+":7"] != nil {
		t.Errorf("the first form is %q", first.name)
	}
}
