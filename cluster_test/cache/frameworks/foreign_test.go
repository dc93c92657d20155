package frameworks

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// These tests imitate the keys of applications on Spring, Laravel and GORM. Package forms has values that the libraries wrote.

const (
	usersTable = `USE shop; CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(30), quota INT, password VARCHAR(30), deleted_at DATETIME);
		INSERT INTO users SELECT id, CONCAT('reader', id), 5000 + id, 'a hash', NULL FROM products;`
	activeLines = "grep -v '^ *#' caches.yaml"
)

func user(id int) string {
	return fmt.Sprintf(`{"id":%d,"name":"reader%[1]d","quota":%d,"password":null,"deletedAt":null}`, id, 5000+id)
}

func phpUser(id int) string {
	name := fmt.Sprint("reader", id)
	return fmt.Sprintf(`a:3:{s:2:"id";i:%d;s:4:"name";s:%d:"%s";s:5:"quota";i:%d;}`, id, len(name), name, 5000+id)
}

func jacksonUser(id int) string { return `["com.example.User",` + user(id) + "]" }

func fastjsonUser(id int) string {
	return fmt.Sprintf(`{"@type":"com.example.User","id":%dL,"name":"reader%[1]d","quota":%d,"roles":Set["a"]}`, id, 5000+id)
}

func quota(id int) string { return fmt.Sprint(5000 + id) }

var userFormats = map[string]func(int) string{"php:user:": phpUser, "jackson:user:": jacksonUser, "fastjson:user:": fastjsonUser, "user_quota:": quota}

func digestOf(id int) []byte {
	sum := sha256.Sum256(fmt.Append(nil, id))
	return sum[:]
}

// worldWithUsers also returns the command of a survey.
func worldWithUsers(t *testing.T) (*world, string) {
	w := newWorld(t, 1, false)
	w.exec(usersTable)
	return w, w.surveyCommand() + " --confirm 50ms"
}

func TestSurvey_AndSpotChecksReadCommonFormats(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	for prefix, value := range userFormats {
		w.set(prefix+"3", strings.Replace(value(3), "5003", "1", 1))
	}
	w.want(survey, 65, "found 4 stale keys among 4")
	for prefix, value := range userFormats {
		w.fill(prefix+"%d", value)
	}
	w.want(survey, 0, "among 200 compared keys", "password, which are blank in all examined values")
	w.exec("USE shop; UPDATE users SET quota = 1 WHERE id = 3; UPDATE users SET deleted_at = NOW() WHERE id IN (4, 5); DELETE FROM users WHERE id = 6")
	w.want(survey, 65, "php:user:{id} users 50 49 1 1", "jackson:user:{id} users 50 49 3 1", "fastjson:user:{id} users 50 49 1 1",
		"user_quota:{id} users 50 49 1 1")

	for prefix := range userFormats {
		name := strings.TrimSuffix(prefix[:4], ":")
		w.want("quiesce cache adopt users --target cache --name "+name+" --key '"+prefix+"{id}'", 0, "are compared with the columns")
	}
	for prefix := range userFormats {
		w.awaitGone(prefix + "3")
	}
	w.awaitFollowing("")
	for prefix, value := range userFormats { // only a spot check can find these
		w.set(prefix+"7", strings.Replace(value(7), "5007", "1", 1))
	}
	for prefix := range userFormats {
		w.awaitGone(prefix + "7")
		w.wantKept(keysOf(prefix+"%d", 8, rows)...)
	}
	w.want("quiesce export >all.yaml && quiesce diff -f all.yaml", 0)
	w.want("quiesce cache adopt users --name user --key 'user_quota:{id}' --exclude quota", 0, "!are compared")
}

func TestAdopt_EarlierCacheKeepsItsKeysWhenTheyBecomeReadable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := worldWithUsers(t)
	const adopt = "quiesce cache adopt users --target cache --key "
	w.fill("user:%d", pickle)
	w.want(adopt+"'user:{id}'", 0, "cannot compare them")
	w.fill("user:%d", func(id int) string { return strings.Replace(phpUser(id), "reader", "Reader", 1) })
	w.set("page:1", "<p>")
	w.want(adopt+"'page:{id}'", 0, "!are compared")
	w.awaitFollowing("")
	w.wantKept(keysOf("user:%d", 1, rows)...)
}

func TestSurvey_FileLeavesSessionsAlone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	session := func(id int) string { return `{"permissions":["read"],"user":` + user(id) + "}" }
	w.fill("login:%d", session)
	w.fill("current:user:%d", session)
	w.fill("line\u2028break:%d", session)
	w.fill("online:%d", func(id int) string { return fmt.Sprintf(`{"id":%d,"name":"reader%[1]d","ip":"::1"}`, id) })
	w.fill("visitor:%d", func(id int) string { return fmt.Sprintf("\xac\xed\x00\x05reader%d.", id) })
	w.exec("CREATE TABLE shop.offers (PRIMARY KEY (id)) SELECT * FROM shop.products; UPDATE shop.users SET quota = 1 WHERE id = 3")
	w.fill("p:%d", product)

	w.want(survey+" --write caches.yaml", 65, "current:user:{id} users 50 50 1 0", "login:{id} (50 keys): probably no cache", "no active line", "!apply")
	w.want("cat caches.yaml", 0, "'current:user:{id}' # 50 keys: The values wrap", "'visitor:{id}' # 50 keys: The values only share",
		"of offers fits equally well", `"line\u2028break:{id}"`, "!\u2028", "!apply")
	w.want(activeLines, 0, "!{id}")
}

func TestSurvey_PartsOfKeysBecomeColumnsWithOrWithoutAnIndex(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	w.exec(`USE shop; INSERT INTO users (id, name) SELECT 100 * a.id + b.id, CONCAT('other', a.id, '-', b.id) FROM products a, products b;
		CREATE TABLE sys_dict_type (dict_id INT PRIMARY KEY, dict_type VARCHAR(30) UNIQUE, create_by VARCHAR(30));
		CREATE TABLE sys_dict_data (dict_code INT PRIMARY KEY, dict_type VARCHAR(30), label VARCHAR(30), create_by VARCHAR(30));
		CREATE TABLE sys_config (config_id INT PRIMARY KEY, config_key VARCHAR(30), config_value VARCHAR(30));
		CREATE TABLE roles (id INT PRIMARY KEY, title VARCHAR(30), status INT, tenant_id INT);
		INSERT INTO roles SELECT id, CONCAT('Role ', id, '.'), 1, ELT(category_id, 1, 1, 121, 122) FROM products;
		CREATE TABLE menus LIKE roles; INSERT INTO menus SELECT id, CONCAT('Menu ', id, '.'), 1, 1 FROM products`)
	for i, kind := range []string{"sys_user_sex", "sys_yes_no", "sys_show_hide", "sys_oper_type"} {
		w.exec(fmt.Sprintf(`USE shop; INSERT INTO sys_dict_type VALUES (%d, '%s', 'reader1'); INSERT INTO sys_config VALUES (%[1]d, '%[2]s', 'skin-%[1]d');
			INSERT INTO sys_dict_data VALUES (1%[1]d, '%[2]s', 'Label 1%[1]d', 'reader1'), (2%[1]d, '%[2]s', 'Label 2%[1]d', 'reader1')`, i, kind))
		const entry = `{"@type":"com.example.Dict","dictCode":%dL,"dictType":"%s","label":"Label %[1]d","createBy":"reader1"}`
		w.set("sys_dict:"+kind, "["+fmt.Sprintf(entry, 10+i, kind)+","+fmt.Sprintf(entry, 20+i, kind)+"]")
		w.set("sys_config:"+kind, fmt.Sprintf(`"skin-%d"`, i))
	}
	for id := 1; id <= rows; id++ {
		w.set(fmt.Sprintf("role:%d:%d", []int{1, 1, 121, 122}[id%4], id), fmt.Sprintf(`{"id":%d,"title":"Role %[1]d.","status":1}`, id))
	}
	menu := func(id int) string { return fmt.Sprintf("\x80\x05\x95Menu %d.", id) }
	w.fill("menu:1:%d", menu)
	w.fill(":1:menu:%d", menu)
	const org = "a1b2c3d4-e5f6-4a7b-8c9d-0e1f2a3b4c5"
	w.exec("USE shop; ALTER TABLE menus ADD org CHAR(36); UPDATE menus SET org = CONCAT('" + org + "', id % 3)")
	for id := 1; id <= rows; id++ {
		w.set(fmt.Sprintf("org:%s%d:menu:%d", org, id%3, id), menu(id))
	}
	w.fill("mall:admin:reader%d", jacksonUser)
	w.set("products:cheap", "["+product(1)+","+product(2)+"]")
	w.set("products:dear", "["+product(3)+"]")
	w.want(survey, 0, "among 110 compared keys")

	w.exec(`USE shop; UPDATE sys_dict_data SET label = 'New' WHERE dict_code = 21; DELETE FROM sys_dict_data WHERE dict_code = 22;
		UPDATE sys_config SET config_value = 'new' WHERE config_id = 1; UPDATE roles SET status = 0 WHERE id = 2; UPDATE users SET quota = 1 WHERE id = 3`)
	w.want(survey+" --write caches.yaml", 65, "sys_dict:{dict_type} sys_dict_data 4 3 1 1", "sys_config:{config_key} sys_config 4 4 1 0",
		"role:{tenant_id}:{id} roles 50 50 1 0", "mall:admin:{name} users 50 50 1 0", "found 5 stale")
	w.want(activeLines, 0, "'sys_dict:{dict_type}'", "'sys_config:{config_key}'", "'mall:admin:{name}'", "'menu:{tenant_id}:{id}'", "':1:menu:{id}'",
		"'org:{org}:menu:{id}'", "!sys_user_sex", "!sys_dict_type", "!role:1", "!products")
	w.want("{ echo 'target: cache'; cat caches.yaml; } | quiesce apply --yes -f -", 0)
	w.awaitFollowing("")
	w.wantGone("sys_dict:sys_user_sex", "sys_dict:sys_oper_type") // the survey has found stale lists
	w.redis.Do("MSET", "sys_dict:sys_user_sex", "[]", "sys_dict:sys_oper_type", "[]")
	w.set("role:500:900", "null")
	w.exec("USE shop; INSERT INTO roles VALUES (900, 'New', 1, 500); UPDATE sys_dict_data SET label = 'New' WHERE dict_code = 10")
	w.awaitGone("role:500:900", "sys_dict:sys_user_sex")
	w.wantKept("sys_dict:sys_oper_type", "role:1:1")
}

func TestSurvey_FindsRevokedTokensAndCountsEveryKey(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	w.set("user:99", user(99))
	w.want(survey, 65, "found 1 stale key")

	w.exec("USE shop; CREATE TABLE tokens (id INT PRIMARY KEY, `key` CHAR(64) UNIQUE, status INT, title VARCHAR(40)); " +
		"INSERT INTO tokens SELECT id, SHA2(id, 256), id <> 3, name FROM products WHERE id <> 4")
	for id := 1; id <= rows; id++ {
		title := fmt.Sprintf("Product number %d.", id)
		w.set(fmt.Sprintf("token:%x", digestOf(id)), fmt.Sprintf(`{"id":%d,"key":"%x","status":1,"title":%q}`, id, digestOf(id), title))
		w.setHash(fmt.Sprintf("hmac:token:%x", digestOf(-id)), "Id", id, "Key", "", "Status", 1, "Title", title)
		w.set("user:sess:"+base64.RawURLEncoding.EncodeToString(digestOf(id)), "x")
	}
	w.set("user:sess:Kq7JdLw9QmXbT7aPcR2v-hidden", "x")
	w.set("user:state:Kq7JdLw9QmXbT7aPcR2v-hidden", "x")
	w.set("stray", "x")
	w.set("bytes\xff", "x")
	w.want(survey+" --write caches.yaml", 65, "token:{key} tokens 50 49 1 1", "hmac:token:* tokens 50 49 1 1", "user:sess:* (51 keys)", "!hidden")
	w.want(activeLines, 0, "!token")

	var lines struct{ Templates, Others []struct{ Keys int64 } }
	out, _ := w.Try(t, survey+" -o json 2>/dev/null")
	must(t, json.Unmarshal([]byte(out), &lines))
	left := services.GoRedis(w.redis).DBSize(t.Context()).Val()
	for _, line := range append(lines.Templates, lines.Others...) {
		left -= line.Keys
	}
	if left != 0 {
		t.Errorf("%d keys are in no line of %s", left, out)
	}
}

func TestSurvey_ReadsNoLargeKeyWhole(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	w.fill("product:%d", product)
	for id := 1; id <= rows; id++ {
		w.setHash(fmt.Sprint("user:", id), "name", fmt.Sprint("reader", id), "quota", quota(id))
	}
	w.redis.Do("EVAL", "for i = 1, 200000 do redis.call('HSET', 'user:7', i, i) end return 1", 0)
	w.redis.Do("SETRANGE", "product:7", 20<<20, "x")
	w.redis.Do("CONFIG", "RESETSTAT")
	w.want(survey, 0, "user:{id} (1 key): a value that is too large", "product:{id} (1 key): a value that is too large", "among 98 compared")
	if sent := services.GoRedis(w.redis).InfoMap(t.Context(), "stats").Item("Stats", "total_net_output_bytes"); sent == "" || len(sent) > len("999999") {
		t.Errorf("Redis has sent %s bytes", sent)
	}
}

func TestSurvey_SeesAWholeRedisClusterOrSaysHow(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	cluster := services.OwnCluster(t)
	grant := func(rights ...any) {
		for _, node := range cluster.Primaries {
			node.Do(append([]any{"ACL", "SETUSER", "reader"}, rights...)...)
		}
	}
	grant("on", ">reader", "~*", "+@read", "+@connection")
	for id := 1; id <= rows; id++ {
		key := fmt.Sprint("user:", id)
		cluster.Primaries[cluster.Owner(key)].Do("HSET", key, "name", fmt.Sprint("reader", id), "quota", quota(id))
	}
	w.exec("UPDATE shop.users SET quota = 1 WHERE id <= 5")
	survey = strings.Replace(survey, w.redis.Addr, cluster.Addrs[0], 1)
	w.want(survey, 77, "redis+cluster://")
	survey = strings.Replace(survey, "redis://", "redis+cluster://", 1)
	w.want(survey, 77, "+cluster|slots")
	grant("+cluster|slots")
	w.want(survey, 65, "found 5 stale keys among 50 compared keys, which is 100%")
}

func TestRepair_WarnsAndAsksOnlyAtATerminal(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("it needs the command script of Linux")
	}
	w := newWorld(t, 1, false)
	all := keysOf("product:%d", 1, rows)
	w.fill("product:%d", pickle)
	w.want(adoptProducts, 0)
	w.awaitFollowing("")
	const warning = "this removes all keys product:{id} that Quiesce cannot compare"
	w.want("echo n | script -qec 'quiesce cache repair products' /dev/null", 1, warning, "[y/N]", "nothing was changed")
	w.wantKept(all...)
	w.want("quiesce cache repair products </dev/null", 0, warning, "![y/N]")
	w.awaitGone(all...)
	w.want("script -qec 'quiesce cache repair products --yes --no-wait' /dev/null </dev/null", 0, warning, "![y/N]")
}

func TestSurvey_TellsCountersAndDraftsFromRevokedRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, survey := worldWithUsers(t)
	w.exec("USE shop; ALTER TABLE users ADD likes INT, ADD views INT; UPDATE users SET likes = 100 + id, views = 300 + id")
	for id := 1; id <= rows; id++ {
		w.redis.Do("SET", fmt.Sprint("user:likes:", id), 100+id)
	}
	w.fill("user:views:%d", func(id int) string { return fmt.Sprint(300 + id + id/rows) })
	w.fill("draft:user:%d", func(id int) string { return strings.Replace(user(id), "5003", "1", 1) })
	w.fill("online:user:%d", func(id int) string {
		return fmt.Sprintf(`{"id":%d,"name":"reader%[1]d","ip":"::1","since":1,"rights":[]}`, id)
	})
	w.want(survey+" --write caches.yaml", 0, "user:views:{id} (50 keys): probably no cache", "draft:user:{id} (50 keys): probably no cache")
	w.want(activeLines, 0, "!{id}")

	w.redis.Do("FLUSHALL")
	w.exec("USE shop; ALTER TABLE users ADD password_changed_at DATETIME; UPDATE users SET deleted_at = NOW() WHERE id <= 3; " +
		"UPDATE users SET password_changed_at = NOW() WHERE id = 4")
	for id := 1; id <= 5; id++ {
		w.set(fmt.Sprint("user:", id), strings.Replace(user(id), "}", `,"passwordChangedAt":null}`, 1))
	}
	w.want(survey, 65, "found 4 stale keys among 5")
}
