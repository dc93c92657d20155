// Package languages runs the examples of examples/socket against real agents and nodes. make languages starts it, on Linux.
//
// Each example first shows its refused write in a real MySQL. Then the three compete for one lock, each through an agent of
// its own, while agents and nodes are killed and frozen. So does a fourth client, Careless, whose library closes the connection
// at the end of file.
//
// An example's competitor in testdata uses its lock and nothing else. It takes the lock for five steps, or for as long as the
// file in its argument exists, so that a fault can be aimed at a holder. When it hears of a loss, it still works for all the
// time that it was last told, which is the most that the rule allows. For each step it prints "work TOKEN MICROSECONDS". On
// Linux, all three languages read that time from the same monotonic clock.
//
// The last line is JSON. languages counts the clients that worked under the lock, grants the tokens under which work was done,
// and two_holders the grants whose work began before that of an earlier grant had ended.
package languages
