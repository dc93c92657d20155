// Package client lets a Go application stop without losing a request, take locks that work across machines, and keep
// its Redis cache equal to MySQL. It talks to a Quiesce cluster and needs the standard library only.
//
// # Stop safely
//
//	app, err := client.Join("orders", client.FromEnv())
//	if err != nil {
//		log.Fatal(err)
//	}
//	app.Flush("dirty keys", cache.Flush)
//	code := app.Run(&http.Server{Addr: ":8080", Handler: app.Handler(routes)})
//	db.Close()
//	os.Exit(code)
//
// [Join] makes the process an instance of a service. [App.Run] serves until a signal, an operator or a rollout stops
// the instance. Then it drains:
//
//	announce      serve on until the service's disruption budget has room
//	lameduck      stop being ready, close each connection after its answer, end streams
//	reject        refuse new requests, finish those under way
//	consumers     end background work
//	transactions  wait for open transactions
//	flush         run the flush tasks
//	locks         release the locks: the point of no return
//	close         close the servers
//	leave         report the end to the cluster
//
// No phase keeps the later ones from running. Tell the drain about the rest of your program:
//
//   - [App.On] and [App.Flush] put a task into a phase.
//   - [App.Go] runs background work.
//   - [App.Stream] and [App.Hijacked] end connections that never end by themselves.
//   - [App.OpenDB] opens a database pool that stops with the instance.
//
// [App.Pause] takes the instance out of service for a while. [App.ReadOnly] reports whether writes are refused, as
// [App.Handler] does. A [ReadyCheck] makes the instance unavailable while it cannot serve.
//
// # Signals
//
// From Join on, SIGTERM, SIGINT and SIGHUP stop the process. Before Run, a signal unregisters the instance and ends the
// process with 128 plus its number. During a drain, another signal ends the process at once, if it comes a second or
// more after the first.
//
// A program that joins only to take locks need not call Run. An operator can still drain it, and the process ends with
// the exit code of Run. Its requests are waited for if they pass Handler.
//
// A framework with a Run of its own, such as fx, Kratos or go-zero, calls [App.Shutdown] in its stop hook; start Run
// without servers in a goroutine. The option [Signals] leaves the signals of the process alone.
//
// # How long a stop takes
//
//	QUIESCE_GRACE      Grace       from SIGTERM to SIGKILL, or a little less: 25s, for Kubernetes.
//	                               Docker allows 10s, Nomad 5s
//	QUIESCE_LAME_DUCK  LameDuck    until balancers notice: two probes or more; 0 if there is none
//	QUIESCE_LIMIT_…    PhaseLimit  of one phase, such as QUIESCE_LIMIT_REJECT
//	QUIESCE_DRAIN_MAX  DrainMax    until an unhurried drain names what it waits for: 10m
//	QUIESCE_DEV=1      Dev         for development: Ctrl-C ends the program as soon as it is idle; no cluster needed
//
// After a signal, the drain fits into the grace. Each phase has its share, what earlier ones left, and most of
// the time of later ones that have nothing to do. If balancers
// notice within the lame duck time, no request is cut and no connection refused. What could not be finished is logged,
// and Run returns [ExitLeftovers].
//
// A drain that an operator or a rollout asked for has no time limit. Until the flush is over, requests, background work
// and tasks have the time that they need, unless you set one. A signal or the rollout's deadline changes that.
//
// # Undo
//
// Unless a signal has arrived, a drain can be undone until the locks are released, or up to [NoUndoFrom]. Then the instance serves on. Only
// ended work begins anew: [App.Draining] and [App.Context] return new values, Go runs its work again, and tasks with
// [Undo] are taken back, the last first. A context or channel from before stays ended.
//
// # Take a lock
//
//	lock, err := app.Lock(ctx, "order/42")
//	if err != nil {
//		return err
//	}
//	defer lock.Unlock(ctx)
//	_, err = db.ExecContext(ctx, "UPDATE orders SET …, fence_token = ? WHERE id = ? AND fence_token <= ?", lock.Token(), id, lock.Token())
//
// Lock waits its turn for as long as ctx or [WaitAtMost] allows, then returns [ErrLockBusy], which names the holder. It
// queues up again if its place is lost, as after a restore. If its session ends, it returns the error of [Session.Err].
// The Lock of an instance queues up again with the next lease. Locks and waits that a restore brings back after their end
// are ended again.
//
// A process can be stopped for so long that it loses the lock without knowing. So store the token with the data and
// refuse lower ones, as above. While the process runs, lock.Done is closed, and lock.Context(ctx) ends, before another
// can get the lock. Only if an operator forces a release or a hand-off does the holder hear of it afterwards: with its
// next keepalive, within a third of the TTL, and as [ErrLockTaken].
//
// There are also TryLock, RWLock, Semaphore, LockMany (several names, all or none) and Election. A program that is no
// instance has them from [Client.OpenSession]. Callers of one session wait for each other, unless they name the same
// [Owner].
//
// # Keep a cache equal to MySQL
//
// The cluster usually follows the binary log, so code that writes needs no call. Read through redisquiesce.NewTyped, and
// let [App.ReadYourWrites] or [App.Barrier] wait until Redis has a change. Without the binary log, report each change in its transaction:
//
//	_, err := app.EnqueueTx(ctx, tx, "main", client.Change{Mapping: "orders", PK: id})
//
// Without an outbox table, [App.InTx] announces the event before the transaction. [App.Enqueue] reports it after the commit, so a
// crash in between loses it. [App.Sync] removes keys from the cache
// at once, and sends events until they are accepted, refused for good and logged, or reported as left over.
// [Client.WaitEvent] waits until an event has reached the cache.
//
// # Errors
//
// Without a cluster, an instance starts (unless [Required]), serves, and drains by its own clock. Lock and Campaign
// wait for the cluster. Short calls such as TryLock, Unlock and Enqueue fail at once when no leader has answered for 5 s.
// An instance whose lease has ended loses its locks, keeps serving and registers again (unless
// [ExitWhenLost]). A cluster that has no room for the instance counts as one that is away.
//
// A call leaves a node that does not answer after 3 s, and so does a wait for a lock, an event or a leader. The client
// sends requests there again when the node has answered a probe.
//
//	ErrUnavailable     the request was not applied
//	ErrOutcomeUnknown  it may have been applied
//	ErrFenced          the instance was replaced or forced: it refuses requests and exits with ExitLeftovers
//
// Other refusals are [Error] values, to be compared with errors.Is. Requests are repeated under their first idempotency
// key. An App logs to slog.Default() or its [Logger]; a Client without an App is silent.
//
// # Silent nodes
//
// A dead machine closes no connections, so the client has to notice its silence. An ordinary call gives up on a node after
// Config.RequestTimeout, which is 3 s by default. A waiting call asks again every 1.5 s without losing its place, and a
// stream gets a heartbeat every second. Both give up on the node when it is late by half of RequestTimeout, so raise that
// setting on a slow network. Observe then reconnects, while Client.Stream returns an error from Read. An instance's
// keepalive gives up after five twelfths of its TTL, by default 4.2 s.
//
// A client with more than 64 waits asks about the further ones only every 20 s. It then probes /healthz when a node has
// been silent for 2 s, and moves all its waits if the probe fails. It avoids a silent node until that node answers a probe,
// unless no other is left. It also probes a leader whose address you have not configured before it calls it. A load
// balancer must take a dead node out of rotation by itself. Probes cannot see behind it, so there the waits beyond the
// first 64 need up to 22 s.
//
// The client opens one connection to a node at a time. After a slow or failed handshake, or an overdue answer, it pauses
// before the next one, for a random time that grows to a second. So behind a proxy it may notice the end of an outage that
// much later. A request whose caller has given up keeps its connection until the answer arrives or the attempt times out;
// keepalives, locks and barriers keep it for 10 s more. None of this applies to a Config.HTTPClient of your own. Concurrent
// barriers for the same caches and with similar deadlines share their requests, of which at most four are under way. Waiting
// for the next request can take a part of a caller's time, so barriers of 500 ms pass a steady lag of about 320 ms.
//
// # Goroutines and time
//
// Close, or the return of Run, joins all goroutines, except tasks and background work that ignore their context. A
// caller whose context ends returns at once; a lock that it is granted later is released.
//
// A lease counts from the sending of its last keepalive, or of the first attempt to open the session, also while the
// machine is suspended (Linux). It ends here a tenth of the TTL earlier than at the cluster. The grace counts from the
// first signal. Periods and backoffs are jittered. An instance's keepalive waits for news for up to a quarter of the
// TTL, so a grant, an undo, a pause and read-only mode arrive within a round trip.
//
// # Limits
//
//	a request              256 operations or some 256 KiB; 1,000 events; 1,000 sessions in a keepalive
//	an answer              4 MiB
//	waiting to be sent     100,000 operations for locks, as many for events, 100,000 rows in a Sync
//	without an answer      1,000 operations
//	one EnqueueTx          10,000 events
//	an instance            256 tasks, 1,000 pieces of background work, 16 counters
//	reported as left over  1,000 rows and 16 notes
//
// # Other packages
//
// See redisquiesce for caches, fence for tokens in SQL, grpcquiesce for gRPC, cronquiesce for scheduled jobs, and examples/frameworks for programs with
// the usual frameworks.
package client
