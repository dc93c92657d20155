// Package removal removes a cache through the HTTP API. The page, cache rm, apply --prune and uninstall all use a [Remover].
//
// [Remover.Begin] drops the triggers, which nodes cannot do, and sends DELETE /v1/caches/NAME. From then on the leader does the work,
// and [Remover.Finish] only waits and reports. The server builds its cleanups with the functions of this package too.
//
// The package starts no goroutines. Its callers connect to MySQL for the triggers.
package removal
