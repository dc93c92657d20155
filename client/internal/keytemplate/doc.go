// Package keytemplate builds the Redis keys of a typed cache from Go values, as the leader builds them from rows.
//
// The leader removes the key that a changed row spells. MySQL also finds the row lamp for Lamp, "lamp " and lämp, and no
// change would remove those keys. This package does not know a column's collation, so it compares the key that was asked
// for with the fields of the loaded value. Where the leader's spelling depends on a setting or a collation, it returns no
// key, and the value is not cached.
//
// A test in cluster_test/sdk/redisquiesce compares its keys with those of the leader. A Template is immutable, and does no I/O.
package keytemplate
