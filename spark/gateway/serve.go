package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
)

const (
	// maxFrameBytes leaves room for the encoding overhead of the largest application spec.
	maxFrameBytes = 4 * model.MaxSpecBytes
	// requestTimeout is how long a request waits for a leader. Spark's own ask timeout is 120 s.
	requestTimeout = 100 * time.Second
)

// serve handles c's messages in order until it closes or ctx is canceled.
func (g *Gateway) serve(ctx context.Context, c *conn) {
	ctx, cancel := context.WithCancel(auth.WithOrigin(ctx, hostOf(c.nc)))
	defer close(c.closed)
	defer cancel()
	context.AfterFunc(ctx, c.close)
	release, err := g.admit(ctx, c)
	if err != nil {
		c.refuse(err)
		return
	}
	defer release()
	g.tasks.Go(func() { g.closeIfRevoked(ctx, c) })
	// A handler can wait for a reply from the peer, which may first send another message.
	messages := make(chan heldFrame, 1)
	g.tasks.Go(func() { g.read(ctx, c, messages) })
	for f := range messages {
		if ctx.Err() == nil && !g.respond(ctx, c, f.Frame) {
			cancel() // ends read
		}
		f.release()
	}
}

// respond handles f and reports whether c should stay open.
func (g *Gateway) respond(ctx context.Context, c *conn, f frame.Frame) bool {
	reply, err := g.handle(ctx, c, f.Body)
	switch {
	case ctx.Err() != nil:
		return false
	case err != nil:
		g.reject(c, f, err)
	case f.Type == frame.Request:
		c.write(frame.Frame{Type: frame.Response, ID: f.ID, Body: reply})
		return !c.state().hangUp
	}
	return true
}

// read passes c's replies to c.replies and everything else to messages, which it closes at the end.
func (g *Gateway) read(ctx context.Context, c *conn, messages chan<- heldFrame) {
	defer close(messages)
	for {
		f, err := g.readFrame(c)
		if err != nil {
			g.logClosed(c.nc.RemoteAddr(), err)
			return
		}
		if g.pace(ctx, c, limit.RequestCost+time.Duration(len(f.Body))*limit.ByteCost) != nil {
			f.release()
			return
		}
		if f.Type == frame.Response || f.Type == frame.Failure {
			if !c.expectsLongReply.Swap(false) {
				f.Body = f.Body[:min(len(f.Body), smallFrame)] // only a stack trace is longer
			}
			f.Body = bytes.Clone(f.Body)
			f.release()
			trySend(c.replies, f.Frame)
			continue
		}
		select {
		case messages <- f:
		case <-ctx.Done():
			f.release()
			return
		}
	}
}

func (g *Gateway) logClosed(addr net.Addr, err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, unix.ECONNRESET) ||
		errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	g.cfg.Log.Warn("closing Spark connection", "peer", addr.String(), "err", err)
}

// reject reports an error in this master's log and in the peer's.
func (g *Gateway) reject(c *conn, f frame.Frame, err error) {
	g.cfg.Log.Warn("rejected Spark message", "peer", c.nc.RemoteAddr().String(), "err", err)
	switch p := c.state(); {
	case f.Type == frame.Request:
		c.write(frame.Frame{Type: frame.Failure, ID: f.ID, Body: []byte("Hearth: " + err.Error())})
	case p.app == "" && !p.dialect.IsZero():
		// A registration has no failure response. This message stops the driver with the reason.
		c.send(p.dialect.ApplicationRemoved("Hearth rejected the registration: " + err.Error()))
	}
}

// handle processes a request or one-way message. The reply is nil for the latter.
func (g *Gateway) handle(ctx context.Context, c *conn, body []byte) (reply []byte, err error) {
	env, err := message.ParseEnvelope(body)
	if err != nil {
		return nil, err
	}
	content, err := message.Decode(env.Content)
	if err != nil {
		return nil, err
	}
	if err := g.pace(ctx, c, costOf(content, len(body))); err != nil {
		return nil, err
	}
	switch m := content.(type) {
	case message.CheckExistence:
		return g.checkExistence(c, env, m)
	case message.RegisterApplication:
		return nil, g.startRegistration(ctx, c, m)
	case message.MasterChangeAcknowledged:
		g.adopt(c, model.JobID(m.App))
		trySend(c.acks, model.JobID(m.App))
		return nil, nil
	case message.RequestExecutors:
		return g.forApp(ctx, c, m.App, func(ctx context.Context, l *link) error {
			return l.requestExecutors(ctx, m.Targets)
		})
	case message.KillExecutors:
		return g.forApp(ctx, c, m.App, func(ctx context.Context, l *link) error {
			return l.killExecutors(ctx, m.Executors)
		})
	case message.UnregisterApplication:
		return g.forApp(ctx, c, m.App, func(ctx context.Context, l *link) error {
			return l.finish(ctx, model.JobFinished, "the SparkContext was stopped"+outcomeUnknown)
		})
	}
	// A master dials only drivers, and whoever listens on the port may be relaying to another one.
	if !c.state().dialect.IsZero() && !c.dialed {
		switch m := content.(type) {
		case message.RequestSubmitDriver:
			return g.submitDriver(ctx, c, env.Sender, m), nil
		case message.RequestDriverStatus:
			return g.driverStatus(ctx, c, m.Driver), nil
		case message.RequestKillDriver:
			return g.killDriver(ctx, c, m.Driver), nil
		}
	}
	return nil, fmt.Errorf("unexpected message %T", content)
}

// checkExistence responds to the first request on an inbound connection.
func (g *Gateway) checkExistence(c *conn, env message.Envelope, m message.CheckExistence) ([]byte, error) {
	if m.Dialect.IsZero() {
		return nil, errors.New("unsupported Spark build: use Apache Spark 3.4 or newer for Scala 2.12 or 2.13")
	}
	c.update(func(p *peer) {
		if p.dialect.IsZero() {
			p.dialect, p.addr, p.master = m.Dialect, env.Sender, env.Receiver
		}
	})
	return message.Boolean(m.Name == message.EndpointMaster), nil
}

// forApp runs a driver's request. Like Spark's master, it responds with false if the application is
// unknown. A driver may control only its own application.
func (g *Gateway) forApp(
	ctx context.Context, c *conn, app string, request func(context.Context, *link) error,
) ([]byte, error) {
	l := g.find(model.JobID(app))
	if l == nil || c.state().app != l.id {
		return message.Boolean(false), nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := request(ctx, l)
	if errors.Is(err, model.ErrEnded) || errors.Is(err, model.ErrNotFound) {
		return message.Boolean(false), nil
	}
	return message.Boolean(true), err
}

// requestExecutors sets the application's targets. It applies those that fit even if it fails for
// the excess, so that the driver can release executors and then repeat the request.
func (l *link) requestExecutors(ctx context.Context, targets []message.Target) error {
	defaults := l.spec.Profile
	if slices.ContainsFunc(targets, func(t message.Target) bool { return t.Profile.ID != model.ProfileDefault }) {
		defaults = l.storedProfile()
	}
	req, excess := targetsOf(targets, defaults)
	req.App, req.Token = l.id, l.token
	if err := l.g.cluster.SetTargets(ctx, req); err != nil || len(excess) == 0 {
		return err
	}
	return fmt.Errorf("%w: no executors for resource profiles %v: an application can use %d profiles at the same time",
		model.ErrInvalid, excess, model.MaxProfiles)
}

// targetsOf translates a request, in which Spark repeats every profile that it has ever used. Only
// those that want executors are defined. Those beyond the limit get a total of 0 and are returned.
func targetsOf(targets []message.Target, defaults model.Profile) (req api.SetTargetsRequest, excess []int) {
	req = api.SetTargetsRequest{Totals: map[int]int{}, Profiles: map[int]model.Profile{}}
	for _, t := range targets {
		id := t.Profile.ID
		req.Totals[id] = min(t.Total, model.MaxExecutors)
		switch {
		case id == model.ProfileDefault || t.Total == 0:
		case len(req.Profiles) < model.MaxProfiles-1: // the default profile counts too
			req.Profiles[id] = profileOf(t.Profile, defaults)
		default:
			req.Totals[id], excess = 0, append(excess, id)
		}
	}
	return req, excess
}

// reportPrefix starts the reports that Reporter.java sends in place of executor IDs, because KillExecutors is
// the only request with free text that Spark routes to the current master.
const reportPrefix = "hearth-report"

// addReport parses a report into req. It is "barrier RUNNING WAITING" or "EXECUTOR IDLE KEEPS", where KEEPS may be
// empty and the other values are true or false.
func addReport(req *api.SetTargetsRequest, report string) error {
	fields := strings.Split(report, " ")
	if len(fields) != 3 {
		return fmt.Errorf("report %.64q must have three fields", report)
	}
	if fields[0] == "barrier" {
		req.SetInBarrier, req.InBarrier, req.AwaitsBarrier = true, fields[1] == "true", fields[2] == "true"
		return nil
	}
	id, err := parseInt(fields[0])
	if err != nil {
		return fmt.Errorf("executor of a report: %w", err)
	}
	req.Activities = append(req.Activities,
		model.Activity{Executor: model.ExecutorID(id), Idle: fields[1] == "true", Keeps: model.Keeps(fields[2])})
	return nil
}

func (l *link) killExecutors(ctx context.Context, ids []string) error {
	req := api.SetTargetsRequest{App: l.id, Token: l.token}
	for _, id := range ids {
		report, isReport := strings.CutPrefix(id, reportPrefix+" ")
		if isReport {
			if err := addReport(&req, report); err != nil {
				return err
			}
			continue
		}
		n, err := strconv.Atoi(id)
		if err != nil {
			return fmt.Errorf("kill executor %q of %s: executor IDs are numbers", id, l.id)
		}
		req.Kill = append(req.Kill, model.ExecutorID(n))
	}
	return l.g.cluster.SetTargets(ctx, req)
}
