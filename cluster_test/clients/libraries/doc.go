// Package libraries tests the SDK with the libraries that applications use: GORM, Gin and asynq. It is a module of its
// own, so that they become dependencies of neither the SDK nor the server. scripts/test.sh --full runs it.
//
// The folder shop has a service that is written as people write them. The tests run it as a process, on real servers.
package libraries
