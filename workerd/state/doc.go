// Package state manages the files in a worker's data directory: its identity and incarnation, the
// fence against stale leaders, the executor journal, and cached addresses.
//
// The incarnation is a number that rises whenever the worker starts or must register again. The fence rejects
// requests that were meant for an earlier one. A request's view index says how recent its sender's state was.
//
// All files are checksummed. A corrupt identity, fence or journal prevents startup with an error
// that names the repair. Corrupt address caches are discarded.
package state
