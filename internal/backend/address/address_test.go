package address

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseMySQL_ReadsWhatFrameworksWrite(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"mysql://u:p@db:3307/shop":                                        "mysql://u:p@db:3307/shop",
		` "mysql2://u:p@db/shop" `:                                        "mysql://u:p@db:3306/shop",
		"mysql+pymysql://u:p%40ss%2F+@db/shop":                            "mysql://u:p%40ss%2F%2B@db:3306/shop",
		"mariadb://u:p@s/s?w#d@db/shop":                                   "mysql://u:p%40s%2Fs%3Fw%23d@db:3306/shop",
		"mysql://u:100%@db/shop":                                          "mysql://u:100%25@db:3306/shop",
		"mysql://u:p@[::1]:3307/shop":                                     "mysql://u:p@[::1]:3307/shop",
		"mysql://u:p@tcp(db:3307)/shop":                                   "mysql://u:p@db:3307/shop",
		"u:p%40@db:3307/shop":                                             "mysql://u:p%2540@db:3307/shop",
		"jdbc:mysql://db:3307/shop?user=u&password=p@ss":                  "mysql://u:p%40ss@db:3307/shop",
		"jdbc:mariadb:aurora://db/shop?user=u":                            "mysql://u:@db:3306/shop",
		"mysql://u:p@db/shop?user=a@b":                                    "mysql://a%40b:p@db:3306/shop",
		"mysql:host=db;port=3307;dbname=shop;user=u":                      "mysql://u:@db:3307/shop",
		"Server=db;Database=shop;Uid=u;Pwd=p;SslMode=Required;":           "mysql://u:p@db:3306/shop?ssl-mode=REQUIRED",
		"mysql://u:p@localhost/shop?socket=/run/my.sock":                  "mysql://u:p@localhost:3306/shop?socket=/run/my.sock",
		"mysql://u:p@db/shop?ssl-mode=DISABLED":                           "mysql://u:p@db:3306/shop?ssl-mode=DISABLED",
		"mysql://u:p@db/shop?sslMode=VERIFY_IDENTITY":                     "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_IDENTITY",
		"mysql://u:p@db/shop?ssl_mode=required&ssl_ca=/ca":                "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_CA&ssl-ca=/ca",
		"mysql://u:p@db/shop?sslaccept=strict&sslcert=/ca":                "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_IDENTITY&ssl-ca=/ca",
		"mysql://u:p@db/shop?tls=true":                                    "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_IDENTITY",
		"mysql://u:p@db/shop?tls=skip-verify":                             "mysql://u:p@db:3306/shop?ssl-mode=REQUIRED",
		`mysql://u:p@db/shop?ssl={"rejectUnauthorized":false}`:            "mysql://u:p@db:3306/shop?ssl-mode=REQUIRED",
		"jdbc:mariadb://u:p@db/shop?useSsl=true":                          "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_IDENTITY",
		"mysql://u:p@db/shop?ssl_ca=/ca&ssl_verify_cert=required":         "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_CA&ssl-ca=/ca",
		"jdbc:mysql://u:p@db/shop?useSSL=false":                           "mysql://u:p@db:3306/shop?ssl-mode=DISABLED",
		"jdbc:mysql://u:p@db/shop?useSSL=true&verifyServerCertificate=1":  "mysql://u:p@db:3306/shop?ssl-mode=VERIFY_CA",
		"jdbc:mysql://u:p@db/shop?useSSL=true&verifyServerCertificate=no": "mysql://u:p@db:3306/shop?ssl-mode=REQUIRED",
	} {
		got, err := ParseMySQL(text)
		if err != nil || got.URL() != want || len(got.Ignored) > 0 {
			t.Errorf("%s is read as %s, ignoring %v: %v", text, got.URL(), got.Ignored, err)
		}
		if again, err := ParseMySQL(got.URL()); err != nil || !reflect.DeepEqual(again, got) {
			t.Errorf("%s is written as %s, which is read as %+v: %v", text, got.URL(), again, err)
		}
	}
}

func TestParseRedis_ReadsWhatFrameworksWrite(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"cache":                             "redis://cache:6379/0",
		"redis://:p%40@cache/2":             "redis://:p%40@cache:6379/2",
		"redis://p@cache":                   "redis://:p@cache:6379/0",
		"redis://u:p/?#@@cache:1?db=3":      "redis://u:p%2F%3F%23%40@cache:1/3",
		"rediss://default:p@cache:6380":     "rediss://default:p@cache:6380/0",
		"tls://cache?database=1&password=p": "rediss://:p@cache:6379/1",
		"c2VjcmV0=@cache":                   "redis://:c2VjcmV0%3D@cache:6379/0",
		"default:p==@cache":                 "redis://default:p%3D%3D@cache:6379/0",
		"a:1, b:2,password=p@":              "redis+cluster://:p%40@a:1,b:2/0",
		"valkey://a:1,b:2":                  "redis+cluster://a:1,b:2/0",
		"rediss://cache?ssl_cert_reqs=none": "redis://cache:6379/0?ssl-mode=REQUIRED",
		"rediss://cache?ssl_ca_certs=/ca":   "rediss://cache:6379/0?ssl-ca=/ca",
		"cache:6380,password=p=,ssl=True":   "rediss://:p%3D@cache:6380/0",
		"redis-sentinel://:p@a,b/1#shop":    "redis://:p@a:26379,b:26379/1?master_name=shop",
		"redis+sentinel://a:1/shop/2":       "redis://a:1/2?master_name=shop",
	} {
		got, err := ParseRedis(text, "")
		if err != nil || got.URL() != want || len(got.Ignored) > 0 {
			t.Errorf("%s is read as %s, ignoring %v: %v", text, got.URL(), got.Ignored, err)
		}
		if again, err := ParseRedis(got.URL(), ""); err != nil || !reflect.DeepEqual(again, got) {
			t.Errorf("%s is written as %s, which is read as %+v: %v", text, got.URL(), again, err)
		}
	}
}

func TestParse_NamesTheOptionsThatItIgnores(t *testing.T) {
	t.Parallel()
	m, err := ParseMySQL("jdbc:mysql://db/shop?useUnicode=true&useSSL=true&enabledTLSProtocols=TLSv1.2")
	if want := []string{"useUnicode", "enabledTLSProtocols"}; err != nil || !reflect.DeepEqual(m.Ignored, want) {
		t.Errorf("got the ignored options %v, %v; want %v", m.Ignored, err, want)
	}
	if m, err := ParseMySQL("Server=db;Pwd=abc;def"); err != nil || !reflect.DeepEqual(m.Ignored, []string{"(unreadable)"}) {
		t.Errorf("the end of a password is shown: %v, %v", m.Ignored, err)
	}
	r, err := ParseRedis("redis://user@cache?pool_size=5", "given")
	if err != nil || !reflect.DeepEqual(r.Ignored, []string{"pool_size"}) || r.User != "user" || r.Password != "given" {
		t.Errorf(`got %+v, %v; want the user "user", the password "given", and pool_size ignored`, r, err)
	}
}

func TestParse_RefusesWithoutShowingTheAddress(t *testing.T) {
	t.Parallel()
	mysql := func(text string) error { _, err := ParseMySQL(text); return err }
	redis := func(text string) error { _, err := ParseRedis(text, ""); return err }
	for _, c := range []struct {
		err  error
		want string
	}{
		{mysql("postgres://u:hunter2@db/shop"), "begins with mysql://"},
		{mysql("hunter2"), "must read mysql://"},
		{mysql("mysql://u:hunter2/shop"), "host or port"},
		{mysql("mysql://u:hunter2@a,b/shop"), "several hosts"},
		{mysql("mysql://u:hunter2@db:99999/shop"), "host or port"},
		{mysql("mysql://u:hunter2@db/shop?ssl-mode=strong"), "must be DISABLED"},
		{mysql("jdbc:mysql://db/shop?trustCertificateKeyStorePassword=hunter2"), "cannot be honoured"},
		{mysql("jdbc:mysql://u:hunter2@db/shop?useSSL=ture"), "must be true or false"},
		{redis("password=hunter2"), "host or port"},
		{redis("unix:///hunter2.sock"), "Unix socket"},
		{redis("redis://:hunter2@cache/first"), "must be a number"},
		{redis("redis://u:hunter2"), "host or port"},
		{redis("redis+sentinel://:hunter2@a"), "must name the primary"},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) || strings.Contains(c.err.Error(), "hunter2") {
			t.Errorf("want %q, got %v", c.want, c.err)
		}
	}
}

func FuzzURL_KeepsAnyAccount(f *testing.F) {
	f.Add("u", "p@/?#%41 +${x}", "shop")
	f.Fuzz(func(t *testing.T, user, password, database string) {
		want := MySQL{User: user, Password: password, Addr: "db:1", Database: "d" + database + "b", Encryption: Encryption{Mode: Preferred}}
		if got, err := ParseMySQL(want.URL()); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %+v: %v", want.URL(), got, err)
		}
	})
}
