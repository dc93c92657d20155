// Package access decides what an access token may do.
//
// A right is LEVEL:NAME. Each level includes the lower ones. The name shop covers shop and everything below shop/;
// shop* covers every name with this beginning; * covers everything. Locks, services, mappings, sources and targets have
// such names.
package access
