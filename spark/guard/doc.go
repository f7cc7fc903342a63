// Package guard configures a Spark driver to close what it leaves open even with spark.authenticate: its web UI
// and its file server. The code that runs in the driver is the agent of package jvm. See ADR 0030.
//
// Workers apply [Configure] to cluster-mode drivers, and `hearth spark properties` to client-mode ones.
// The masters' reverse proxy then passes the UI's filter with a [UIToken].
package guard
