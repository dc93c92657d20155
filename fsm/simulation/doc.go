// Package simulation tests rollouts against a model of platforms, releases and operators, without processes or real time.
//
// Unlike Quiesce, the model knows which release each process runs. Each seed gives one history, in which these properties must hold:
//
//	good      A good release succeeds at its first attempt, whatever the former release does. Then no older process runs.
//	bad       A bad release never succeeds. However often it is retried, rollouts put it on no more healthy instances than
//	          the canary or the first wave has.
//	rollback  A rollback replaces the bad instances first, and succeeds at its first attempt.
//	budget    No drain that a rollout asks for leaves fewer processes serving than the budget requires.
//
// A failure prints the shortest history that shows it. To play more histories, or one again:
//
//	go test ./fsm/simulation -histories 100000
//	go test ./fsm/simulation -histories 1 -seed 7
package simulation
