module github.com/quiescehq/quiesce/cluster_test/clients/browser

go 1.27.0

replace (
	github.com/quiescehq/quiesce => ../../..
	github.com/quiescehq/quiesce/client => ../../../client
)

require (
	github.com/chromedp/cdproto v0.162.11
	github.com/chromedp/chromedp v0.25.3
	github.com/go-sql-driver/mysql v1.11.0
	github.com/quiescehq/quiesce v0.0.0
	github.com/quiescehq/quiesce/client v0.0.0
	github.com/redis/go-redis/v9 v9.24.1
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/fxamacker/cbor/v2 v2.10.0 // indirect
	github.com/go-json-experiment/json v0.0.0-20260213210345-44df1a37e875 // indirect
	github.com/tidwall/btree v1.8.2 // indirect
	github.com/x448/float16 v0.8.4 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)
