// Package limit bounds what peers can take from a process. [Listen] bounds the connections and bytes
// of peers that have not authenticated, and a [Pool] shares a resource among those that have. In a [Queue],
// their requests take turns at the CPU.
// See docs/internals/adr/0028-limits.md.
package limit
