// Package logship sends the output of a worker's processes to the masters' log archive (ADR 0035).
//
// A process has up to three streams: stdout, stderr and, for a driver, Spark's event log. A piece is a range of bytes
// of one stream, and a batch is the pieces that go to a master in one call. The Shipper works in passes: one every
// ten seconds for all processes, and one soon after an exit. In a pass the processes take turns, and each turn reads
// at most one piece of each stream. Offsets are saved in the work directory, so a restarted worker resumes there.
package logship
