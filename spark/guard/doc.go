// Package guard closes what a Spark driver leaves open even with spark.authenticate: its web UI and its
// file server. It only configures Spark, and changes none of its classes. See ADR 0030.
//
// Workers apply [Configure] to cluster-mode drivers, and `hearth spark properties` to client-mode ones.
// The masters' reverse proxy then passes the UI's filter with a [UIToken].
package guard
