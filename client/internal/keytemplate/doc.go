// Package keytemplate builds the Redis keys of a typed cache from Go values, as the leader builds them from rows.
//
// The leader removes the key that a changed row spells. MySQL also finds the row lamp for Lamp, "lamp " and lämp, and no
// change would remove those keys. This package does not know a column's collation. But where that ignores case, the leader also
// removes a row's key in lower case, with and without accents. So a value depends on these aliases of its key. If it has the
// column as a field, it is moreover cached only under that spelling. Where the leader's spelling depends on a setting or a
// collation, this package returns no key, and the value is not cached.
//
// The spelling of a UUID depends on its column's type, which the cluster names. Where a doubt remains, its forms are aliases too (id.go).
//
// A test in cluster_test/clients/sdk/redisquiesce compares its keys with those of the leader. A Template is safe for concurrent use, and
// does no I/O.
package keytemplate
