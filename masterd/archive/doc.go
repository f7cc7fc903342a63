// Package archive is the log archive. It keeps the output of processes after their workers are gone.
// DESIGN.md has the invariants and follows one log through the code.
//
// What arrives (write.go):
//
//   - A process is an executor or a cluster-mode driver. A model.ExecutorRef identifies either, and a driver's
//     ID then takes the place of the application's.
//   - A stream is the stdout, the stderr or the Spark event log of one process. The event log is Spark's
//     record of an application, from which a History Server rebuilds its UI.
//   - A worker uploads a batch of pieces. A piece is a byte range of one stream.
//
// What is stored (object.go):
//
//   - An object is an immutable gzip file. Its name describes its content, and there is no other index on
//     disk. An object is a chunk or a pack.
//   - A chunk holds one piece. A pack is a tarball of small, complete streams of several processes.
//   - A shard is a directory with the objects of up to 256 processes of one application.
//   - A store holds shards. By default each master has a private store in its data directory. A shared store
//     is one directory or S3 bucket that all masters use.
//   - The replicas are the masters that a write or a read goes to: Raft's voters, or with a shared store only
//     the master that handles the request.
//
// What limits it (retention.go):
//
//   - Only the tail of each stream is kept: its last so many bytes.
//   - The quota bounds the logs of one owner, who is the user that submitted the work. An object is charged
//     against it with its compressed size, but with at least 16 KiB.
//   - The capacity of a store bounds the logs of all owners. It follows from the size of the volume.
//   - Output has three classes: event logs; drivers' logs and the last lines of executors' logs; and the rest.
//   - A quota group is one owner's output of one class, such as Ann's event logs. A group that exceeds its
//     part of the quota or the capacity loses its oldest objects.
//
// What runs in the background:
//
//   - A sweep (sweep.go) runs about every five minutes, and deletes what has expired or exceeds a limit.
//     It consults the inventory (index.go), an in-memory summary of each shard, to list only a few shards.
//     A scan lists all shards, and rebuilds the inventory.
//   - A repair (repair.go) ends the sweep of a private store. It copies what only the other masters have.
//   - An evacuation (evacuate.go) copies the objects of a master that is about to be removed.
//   - A pass is one sweep or one evacuation. A master runs one pass at a time.
package archive
