// Package removal removes a cache through the HTTP API. The page, cache rm, apply --prune and uninstall all call [Remover.Remove].
//
// It drops the triggers, pauses the cache, removes its keys and its former keys, and discards its mapping. The mapping goes last, so a
// removal that was interrupted can be repeated.
//
// If the cluster refuses the cleanup of the keys, or the cleanup fails, the removal ends its pause. The pause stays only while the
// cleanup may still be running, or after the keys are gone. A pause that an operator has made is never changed.
//
// The package starts no goroutines. Its callers decide whether the keys may be removed, and connect to MySQL for the triggers.
package removal
