package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

// serverHeader chooses among a user's servers. Spark's clients send it for the URL sc://HOST/;hearth-server=JOB.
const serverHeader = "Hearth-Server"

// pollInterval is how often a waiting call checks the local replica.
const pollInterval = 100 * time.Millisecond

// restartDelay is how long calls repeat the error of a failed start, before one starts another server.
const restartDelay = 2 * time.Second

// failedStart is a failure that calls repeat, unless the user has changed the properties since.
type failedStart struct {
	driver     model.JobID
	properties map[string]string
}

// Cluster is a master's view of its cluster. It must be safe for concurrent use.
type Cluster interface {
	// Authenticate returns the caller of a request without reading its body. The caller has no User unless
	// it has a Token.
	Authenticate(r *http.Request) (Caller, error)
	// Current returns the driver of the caller's server, or "" if there is none or it is being killed. It never
	// returns another user's driver, whatever Caller.Server is.
	Current(c Caller) model.JobID
	// StopReason says why Caller.Server has stopped. It returns "" unless that is a known server of the caller.
	StopReason(c Caller) string
	// Properties returns the caller's saved Spark properties, which must not be modified.
	Properties(c Caller) map[string]string
	// CatchUp waits until the local replica is as recent as the leader's.
	CatchUp(ctx context.Context) error
	// Start is Current on the leader, which submits a driver if necessary.
	Start(ctx context.Context, c Caller) (model.JobID, error)
	// Server describes a driver that Current or Start has returned.
	Server(id model.JobID) Server
	// Why explains to the caller what a driver or its application is waiting for, or returns "".
	Why(c Caller, id model.JobID) string
	// Notices has an entry for every server. They are all empty unless this master leads.
	Notices() map[model.JobID]Notice
	// Report receives a server's response to a heartbeat.
	Report(id model.JobID, a Activity)
}

// Caller is the user who makes a call.
type Caller struct {
	User  string
	Token model.Secret // empty if User is unverified
	From  string       // the client's host
	Share limit.User
	// Server is the driver that the client names in serverHeader, or empty for the user's default server.
	Server model.JobID
}

// Owner returns the caller's model.QualifiedName.
func (c Caller) Owner() string { return model.QualifiedName(c.User, c.Token != "") }

// Server is the state of a server's driver.
type Server struct {
	// Addr is the host:port of the running attempt. It is empty until the application has registered. A server
	// with initial executors also needs one of them, because Spark would let a query wait for it silently.
	Addr string
	// Age is how long the server has been in its current stage: queued, placed, or registered with an Addr. A long
	// wait for cores or libraries thus does not use up the time that Spark has to start.
	Age time.Duration
	// Attempt and Secret identify the running attempt.
	Attempt model.ExecutorRef
	Secret  model.Secret
	// Failure is the driver's reason if it was killed or has failed.
	Failure string
}

// send waits until the caller's server accepts a connection, and sends the call to it.
func (p *Proxy) send(call *http.Request, c Caller) (*http.Response, error) {
	deadline := time.Now().Add(p.cfg.StartTimeout)
	for id := model.JobID(""); ; {
		var err error
		id, err = p.follow(call, c, id)
		if err != nil {
			return nil, err
		}
		server, obstacle := p.cfg.Cluster.Server(id), ""
		if server.Failure != "" {
			if c.Server == "" && p.recentFailure(c) != id {
				failed := &failedStart{id, p.cfg.Cluster.Properties(c)}
				p.failed.Store(c.Owner(), failed)
				time.AfterFunc(restartDelay, func() { p.failed.CompareAndDelete(c.Owner(), failed) })
			}
			return nil, failure(id, server)
		}
		// Python ignores the error of its first call, so the next must not wait for the same start again.
		overdue := server.Age >= p.cfg.StartTimeout
		if server.Addr != "" {
			switch resp, err := p.roundTrip(call, server); {
			case !errors.Is(err, errUnreachable):
				return resp, err
			case !errors.Is(err, errStarting):
				obstacle, overdue = err.Error(), false
			case overdue:
				return nil, fmt.Errorf("your Spark Connect server is %w (see `hearth logs %s`)", errStarting, id)
			}
		}
		if overdue || !time.Now().Before(deadline) {
			return nil, fmt.Errorf("your Spark Connect server %s is not ready after %s: %s "+
				"(see `hearth why %[1]s` and `hearth logs %[1]s`)",
				id, p.cfg.StartTimeout, cmp.Or(obstacle, p.cfg.Cluster.Why(c, id), "Spark is still starting"))
		}
		if retry.Sleep(call.Context(), pollInterval) != nil {
			return nil, context.Cause(call.Context())
		}
	}
}

// follow returns the driver to wait for, given the one that the call has waited for so far, if any. It
// replaces a default server that has stopped because it was idle or had to move,
// but not one that has just failed or was killed.
func (p *Proxy) follow(call *http.Request, c Caller, previous model.JobID) (model.JobID, error) {
	cluster := p.cfg.Cluster
	if id := cluster.Current(c); id != "" {
		return id, nil
	}
	if err := cluster.CatchUp(call.Context()); err != nil {
		return "", err
	}
	switch id := cluster.Current(c); {
	case id != "":
		return id, nil
	case c.Server != "":
		return "", sessionEnded(c.Server, cluster.StopReason(c))
	case previous != "" && cluster.Server(previous).Failure != "":
		return previous, nil
	case continuesSession(call): // such as a client that exits, or reattaches to a killed server
		return "", sessionEnded("", "")
	}
	if id := p.recentFailure(c); id != "" {
		return id, nil
	}
	return cluster.Start(call.Context(), c)
}

// recentFailure returns the driver that failed within restartDelay with the caller's current properties, or "".
func (p *Proxy) recentFailure(c Caller) model.JobID {
	stored, _ := p.failed.Load(c.Owner())
	if failed, ok := stored.(*failedStart); ok && maps.Equal(failed.properties, p.cfg.Cluster.Properties(c)) {
		return failed.driver
	}
	return ""
}

func failure(id model.JobID, s Server) error {
	return fmt.Errorf("your Spark Connect server %s has stopped: %s (see `hearth logs %[1]s`; "+
		"`hearth spark connect restart` changes its properties)", id, s.Failure)
}
