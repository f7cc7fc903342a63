// Package gateway lets Spark's own drivers use a Hearth cluster as their Standalone master.
//
// Every master runs a Gateway, which is a client of the leader. It translates a driver's
// registration into an application and holds that application's driver session on the driver's
// behalf. All gateways keep a connection to every driver and compete for its session, so one is
// ready to take over when another dies. See ADR 0021.
//
// # Hand-over
//
// Each gateway has one link per active application. A link is in one of four states:
//
//   - disconnected: it has no connection to the driver, and dials every 2 s.
//   - standby: it has a connection, and waits for the driver session on the leader.
//   - primary: it holds the session, has announced itself to the driver, and relays events.
//   - orphaned: its connection has closed and the driver's port refuses new ones. It checks whether
//     another gateway still serves the driver.
//
// A link starts disconnected. It stops when its application has ended.
//
//	state         event                                   action                      next state
//	------------  --------------------------------------  --------------------------  ------------
//	disconnected  the driver registers, or a dial works   request the session         standby
//	disconnected  dial refused, was connected before      -                           orphaned
//	disconnected  dial fails otherwise                    -                           disconnected
//	disconnected  the local replica shows the end         -                           stopped
//	disconnected  the secret's token is revoked           end as FAILED               stopped
//	standby       granted first, driver registered here   send RegisteredApplication  primary
//	standby       granted otherwise                       send MasterChanged, and:
//	                the driver names this application     -                           primary
//	                it names none, never disconnected     send RegisteredApplication  primary
//	                otherwise it is another SparkContext  end as UNKNOWN              stopped
//	standby       the connection closes                   withdraw the request        disconnected
//	primary       an executor or worker changes           relay it                    primary
//	primary       the session breaks                      request it again            standby
//	primary       the connection closes                   dial, and:
//	                the port refuses                      end as FAILED               stopped
//	                any other result                      release the session         disconnected
//	standby,      the application ends                    if KILLED or FAILED, send   stopped
//	primary                                               ApplicationRemoved
//	any           the application only waits for the      -                           stopped
//	              exit of its cluster-mode driver
//	orphaned      the session is free twice, 4 s apart    end as UNKNOWN              stopped
//	orphaned      the application has ended               -                           stopped
//	orphaned      the session is taken, or no leader      -                           disconnected
//
// A driver's requests are not in the table, because any connected gateway serves them. That includes
// UnregisterApplication, the only way for a gateway to end an application as FINISHED. A program stops
// its SparkContext even if it has failed, so the exit code is model.ExitUnknown.
//
// In cluster mode, "end as" decides nothing. The FSM sets model.Job.ContextStopped and kills the
// executors, and the driver's exit gives the application its state and exit code.
//
// # Why it is safe
//
// Two primaries do no harm. The leader serves one session at a time, but a gateway that is cut off from
// the leader takes up to 3 s to notice. It receives no new events in that time. The requests that it
// forwards set absolute targets or name executors, and the FSM checks each against the application's
// token. The driver follows the master that announced itself last. Every grant causes an announcement,
// so if a delayed one overtakes, the driver merely sends its requests through a standby.
//
// A new primary needs nothing from the old one. Executors are replicated state, and every session starts
// with a list of them. Executors talk only to the driver, so they work on while there is no primary.
//
// A connection controls only an application that has the connection's secret, and a link dials only
// with its own application's. Revoking a token closes the connections of its secret.
//
// Otherwise, only evidence from the driver's own address ends an application. A timeout is not
// evidence, and neither is a refusal on a gateway that never reached the driver, which may be behind a
// firewall. A firewall can also appear later, so a standby whose connection closes defers to any other
// gateway: it acts only if it gets the session twice.
// Between the two attempts it waits longer than a connected
// gateway takes to find a new leader. This rests on timing: if all connected gateways are slower, and
// this one is refused although the driver lives, the application ends wrongly.
//
// A crash is never recorded as a success. A connection's messages are handled in order, before its
// close. So a primary that sees the close without UnregisterApplication records FAILED. Any other
// gateway may have missed that message, and records UNKNOWN. The FSM keeps the first final state.
//
// An application does not outlive its driver. If no gateway holds the session for the driver timeout,
// the leader fails the application.
package gateway
