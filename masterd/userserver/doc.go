// Package userserver decides when user servers start, move and stop. A user server is a cluster-mode
// driver that Hearth submits on a user's behalf: a Spark Connect server, or the History Server
// of one finished application. Its replicated record is a model.UserServer.
//
// Each master has one [Manager]. On any master, it finds or starts the server that a request needs:
// connect.go for a Spark Connect call, and history.go for a web page. The leader also retires (kills)
// servers, which the next request then replaces:
//
//   - retire.go: a server is stranded, because it cannot be placed, its worker is draining, or no worker
//     offers its Spark release any more.
//   - yield.go: a server is idle, and waiting work needs its cores or memory.
//   - evict.go: a server is idle, and its user needs a server with other properties.
//
// Only a Spark Connect server knows whether it runs a query. So the leader usually asks it first, with a
// connect.Notice in a heartbeat (notices.go), and learns from the response how long it has been idle
// (activity.go). A History Server has no state to lose, and is killed without asking.
//
// This package does not enforce the idle timeout. For a Connect server, that is the setting
// spark.connect_idle_timeout, whose default is in config/config.go. Package spark/connect puts it into the
// driver's spec, and the server exits by itself (ConnectServer.java). See ADRs 0029 and 0036.
package userserver
