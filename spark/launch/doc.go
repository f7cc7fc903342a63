// Package launch turns a Spark installation and a launch request into a command line and an
// environment, for executors, cluster-mode drivers and the external shuffle service.
//
// It replaces Spark's ExecutorRunner, DriverRunner and CommandUtils. The worker starts and
// supervises those commands. Only Load, CreateClassCache and CreateBytecode run programs.
package launch
