// Package outage tests what each call of the SDK, the command line and the socket does while a real server is away.
//
// calls_test.go has the table: a call, the server that fails, and the rule that the call must follow. Each server refuses
// connections, hangs, and answers slowly, for a minute each. Two programs make all the calls meanwhile: one that has
// started before, and one that starts during the fault. Afterwards every call must work without a restart.
//
// The other files test how a node behaves while its peers, its files or its log are away, and under the traffic of strangers.
//
// The package has only tests, which scripts/test.sh --full runs. The same rules are checked on a simulated clock in
// cluster_test/clients/sdk, and with GORM and Gin in cluster_test/clients/libraries.
package outage
