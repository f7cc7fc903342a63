// Package jvm holds the Java and Python code that runs inside Spark's processes. CONTRIBUTING.md says how to
// change it.
//
//   - agent: the Java agent of drivers and executors, which guards their ports, and the plugin that adapts dynamic
//     allocation. It also reports a driver's progress, marks Spark's routine log records, and serves a driver's
//     directory to its executors. It is committed as [AgentJar].
//   - driver: the main class of a cluster-mode driver, and the plugin for its event log.
//   - python: the module whose connect() returns a job's own Spark session.
//   - server: the main classes of Spark Connect servers and History Servers.
//   - shuffle: the main class of the external shuffle service.
//   - startup: the programs that make Spark start faster.
//
// All but the agent travel as source, because Spark's internal signatures differ between releases and Scala
// versions. [Compiler] compiles each [Class] in the process that runs it.
package jvm
