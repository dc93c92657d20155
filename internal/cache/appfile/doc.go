// Package appfile reads and writes the files of quiesce apply, which declare the caches and services of an application.
//
// [Read] turns each entry into a request of the API, and remembers its line. It reports all mistakes that can be found without a
// cluster at once. [Export] is its inverse: applying its result changes nothing.
//
// It also reads mapping files, because an entry may contain one.
//
// Not here: the defaults of a cache, which depend on its table (package plan), and any request to the cluster.
package appfile
