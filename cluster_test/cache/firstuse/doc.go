// Package firstuse tests what a new user meets: quiesce-node init and dev on real servers, and the answers to the likeliest
// mistakes. It has only tests. The tutorial has a package of its own.
package firstuse
