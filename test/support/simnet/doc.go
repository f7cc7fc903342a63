// Package simnet is an in-memory network for tests, with streams, datagrams and seeded faults:
// latency, loss, one-way and two-way partitions, and crashes.
//
// It starts no goroutines and blocks only on channels and timers. A network created inside a
// testing/synctest bubble therefore runs in virtual time; otherwise it runs in real time.
//
// It follows TCP and UDP where callers depend on it:
//   - A dial to a closed port or crashed process fails with [syscall.ECONNREFUSED] after one
//     round trip.
//   - A partition stalls dials (up to [ConnectTimeout]) and connections until it heals. A writer
//     whose return path is cut gets no acknowledgements and stalls when its buffer is full.
//   - After a crash, the peer reads the data already sent and then gets [syscall.ECONNRESET],
//     provided that the link is up.
//   - Datagrams are dropped by loss, partitions, unbound ports and full receive queues.
//
// It does not model bandwidth, routing, DNS changes or the kernel's retransmission timeout
// (about 15 minutes on Linux). Callers must rely on their own deadlines and keepalives.
package simnet
