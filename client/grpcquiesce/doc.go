// Package grpcquiesce stops a gRPC server together with its application: running calls finish, and clients move to
// other instances without an error.
//
//	err = grpcquiesce.Serve(app, ":9090", func(options ...grpc.ServerOption) *grpc.Server {
//		s := grpc.NewServer(options...) // and your own
//		pb.RegisterOrdersServer(s, orders)
//		return s
//	}, grpcquiesce.Endless("/shop.Orders/Watch"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	os.Exit(app.Run()) // with HTTP servers, if there are any
//
// # A stop
//
// The health service answers NOT_SERVING as soon as the drain begins. At the end of the lame duck the listener is
// closed, and every connection gets GOAWAY: gRPC clients then send their next calls to other instances. In phase reject
// running calls finish, and the contexts of [Endless] methods end. Calls that still run at the end of the phase lose
// their connection. A drain that is undone opens the address again.
//
// # Invariants
//
//   - Clients that can reach another instance get no error from a stop, without any retry policy.
//     (TestServe_AStopUnderLoadFailsNoCall)
//   - Health/Watch, endless streams and connections on which nothing was ever sent do not hold up a drain.
//     (TestServe_NothingEndlessHoldsUpADrain)
//   - Nor does a call that ignores its context: it loses its connection within phase reject.
//     (TestServe_ACallThatBlocksLosesItsConnectionInTime)
//   - A drain that is undone opens the address again, and calls under way are finished.
//     (TestExamples_GRPCHeedsReadOnlyAndServesAgainAfterAnUndo)
//   - While the service is read-only, only methods of [Reads] are served.
//     (TestExamples_GRPCHeedsReadOnlyAndServesAgainAfterAnUndo)
//
// # Ownership
//
// One piece of the application's background work owns the servers that an address has had, and joins them.
//
// # Limits
//
// Servers that a framework makes use [Interceptors] and [Health]; the framework stops them.
package grpcquiesce
