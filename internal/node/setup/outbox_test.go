package setup

import "testing"

func TestWithOutbox_KeepsEveryOtherLine(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{
		"sources:\n    main: # é\n        dsn: u:${env:P}@/db\n        watch: {kill: never}\n": "sources:\n    main: # é\n        dsn: u:${env:P}@/db\n" +
			"        outbox:\n          dsn: \"u:${env:P}@/db\"\n        watch: {kill: never}\n",
		"sources: {é: {dsn: x}, main: {dsn: 'a\"b'}}":                        `sources: {é: {dsn: x}, main: {outbox: {dsn: "a\"b"}, dsn: 'a"b'}}`,
		"sources:\n  main:\n    dsn: d\n    outbox: {transaction_max: 1h}\n": "sources:\n  main:\n    dsn: d\n    outbox: {dsn: \"d\", transaction_max: 1h}\n",
		"sources:\r  main:\r    dsn: d\r":                                    "sources:\r  main:\r    outbox:\r      dsn: \"d\"\r    dsn: d\r",
		"sources:\r\n  main:\r\n    dsn: d\r\n":                              "sources:\r\n  main:\r\n    outbox:\r\n      dsn: \"d\"\r\n    dsn: d\r\n",
		"sources:\n  main:\n    outbox: {}\n    dsn: d\n":                    "sources:\n  main:\n    outbox: {dsn: \"d\"}\n    dsn: d\n",
		"sources:\n  main:\n    outbox: # later\n    dsn: d\n":               "sources:\n  main:\n    outbox: {dsn: \"d\"} # later\n    dsn: d\n",
		"sources:\n  main:\n    outbox: ~ # later\n    dsn: d\n":             "sources:\n  main:\n    outbox: {dsn: \"d\"} # later\n    dsn: d\n",
		"sources: {main: {dsn: d, outbox: null}}":                            `sources: {main: {dsn: d, outbox: {dsn: "d"}}}`,
		"sources:\n  other:\n    dsn: d\n":                                   "",
	} {
		if got, found := withOutbox(written, "main"); got != want || found != (want != "") {
			t.Errorf("for\n%s\ngot\n%s\nwant\n%s", written, got, want)
		}
	}
}
