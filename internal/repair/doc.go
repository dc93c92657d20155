// Package repair chooses the reconciliation that makes a cache right.
//
// The leader uses it when a cache may have missed changes, and the API uses it when somebody asks for a repair. So both
// compare the same things. They differ only in how many repairs need no approval, and in their pace.
//
// The package does no I/O. Package reconcile does the work.
package repair
