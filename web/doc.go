// Package web serves a master's web UI, its JSON API and the HTTP paths of a Spark Standalone master.
//
// All of them are built from one [Snapshot] of the views that `hearth status` also uses, so they
// agree with each other. [SnapshotCache] bounds the CPU time spent on snapshots regardless of the
// request rate. Snapshots read immutable state and never block Raft or the FSM.
//
// Pages work without JavaScript and load no external resources. With JavaScript they poll, update
// themselves in place with idiomorph, draw charts with uPlot, and read the color codes of logs with anser. All three
// are vendored in package static.
//
// Pages show all times in UTC. Package widget has the layout, badges and bars, which a worker's status page shares.
//
// The paths that submit, schedule, rerun, kill and read logs are defined in proto/api/v1.
//
// All changes go through [Actions], with the credentials of the request. [ProxyConfig]
// describes the reverse proxy for the UIs of Spark drivers.
//
// masterd owns the listeners and TLS, and authenticates requests through a [Gate].
package web
