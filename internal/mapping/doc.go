// Package mapping converts a MySQL row to its Redis keys and values.
//
// # Purpose
//
// An operator declares a [Spec]. [Compile] combines it with the table's columns into a [Mapping], which
//   - canonicalises keys ([Mapping.Tuple]): the tuple of the key columns is the identity of an event in the replicated
//     log,
//   - names the data keys and their guards ([Mapping.Keys], [Mapping.Guard]), and takes a key apart again
//     ([Mapping.Parse]),
//   - renders a row for Redis ([Mapping.AppendWrites]),
//   - compares the content of Redis with a row ([Mapping.Compare]) and digests both sides for chunk sums ([Digest],
//     [Sum]).
//
// [Overlap] reports whether two mappings of a target could have a key in common.
//
// In mode invalidate an application fills the keys. A template may then use only some key columns or none ([NoValue]), or
// stand for a family such as a:{id}:{en|de}, and the values of some templates may be readable ([Mapping.Compared]).
// It may also spell bytes as the application does ([Spellings]), and a prefix stands for all keys that begin with it.
//
// A value may include rows of other tables: those that belong to its row ([Embed]), and those to which its row refers ([Parent]).
//
// Delivery and reconciliation must render alike, or the cache would change back and forth. So both use this package.
//
// # Invariants
//
//   - Each value of a key column has one canonical text. Values that the server would convert ('12abc', a date that
//     does not exist, a letter whose lower case depends on the collation) are refused with the reason. (FuzzTuple,
//     TestTuple_EachClassHasOneSpellingOfAValue)
//   - Two tuples never have the same data key, and Parse reverses rendering. A tuple for which that is not certain is
//     refused. (FuzzTemplate, FuzzParse)
//   - A guard is in the Redis Cluster slot of its key, no two keys share one, and none is a data key. (FuzzGuardKey,
//     TestGuard_SharesTheSlotOfItsDataKey)
//   - Rendering depends only on spec, row and token: a retry, another node or a later leader produces the same bytes
//     and the same TTL. Records of the first version render as they did, but that of a hash whose row is gone only the
//     managed fields are removed. (TestCompile_RecordsOfTheFirstVersionRenderAsTheyDid)
//   - Numbers stay the text that the server printed. Only codec 3 shortens a FLOAT, to the same 32 bits.
//   - Equal digests mean that Compare says equal, no_ttl or wrong_ttl, up to a 128-bit collision.
//
// # Ownership
//
// A Mapping is immutable after Compile and safe for concurrent use. The package starts no goroutine and keeps no state.
//
// # Time
//
// None. The only duration is the TTL, which is data.
//
// # Failure
//
// Every refusal is typed: [InvalidError] lists all faults of a spec at once, [KeyError] names the part of the key,
// [ErrUnrenderable] and [ErrTooLarge] mean that a row cannot become a value, and its event becomes a dead letter,
// because a retry would read the same row.
//
// # Limits
//
// See the constants of spec.go, where.go, keytype.go, template.go and render.go. Key columns are integers, DECIMAL,
// BIT, CHAR, VARCHAR, BINARY, VARBINARY, ENUM, SET, the temporal types, UUID and INET.
//
// # Not here
//
// SQL text (mysql), Redis commands (rediscache), reconciliation (reconcile).
package mapping
