// Package connect gives each user Spark Connect servers behind every master's port. A [Template] describes
// a server as an ordinary cluster-mode driver, and a [Proxy] starts it and forwards the user's calls.
//
// The proxy copies HTTP/2 streams without decoding plans or results, so it works with every release of the
// protocol and its memory does not depend on their size. It has no state that a session needs: Spark's
// client reattaches to a query through any master. See docs/internals/adr/0029-spark-connect.md.
//
// A server's idle timeout is the master's setting spark.connect_idle_timeout (package config), which template.go
// passes as an argument to the server's JVM, where ConnectServer.java enforces it by exiting.
//
// A [Session] is the client of `hearth sql`, which reaches a server through the proxy like any other client.
// BI tools reach the same servers through the web port: see [Proxy.WithThrift].
//
// A finished application's History Server is the same kind of server: see [HistoryTemplate].
package connect
