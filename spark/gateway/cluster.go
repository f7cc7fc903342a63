package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/submit"
)

// standbyPrefix starts the responses that spark-submit ignores, because it expects a better one
// from another master (Utils.BACKUP_STANDALONE_MASTER_PREFIX).
const standbyPrefix = "Current state is not alive: "

// submitTimeout ends a submission before spark-submit gives up, which it does after 10 s.
const submitTimeout = 9 * time.Second

// wrapperArgs is the number of DriverWrapper's own arguments: worker URL, jar and main class.
const wrapperArgs = 3

// submitDriver handles spark-submit in cluster mode, which sends the request to all its masters.
func (g *Gateway) submitDriver(
	ctx context.Context, c *conn, sender message.Address, m message.RequestSubmitDriver,
) []byte {
	dialect := c.state().dialect
	req, err := requestOf(m)
	if err != nil {
		return dialect.SubmitDriverResponse(false, "", g.explain(c, err))
	}
	// Otherwise the job would run although its submitter, which never hears of it, reports a failure.
	confirming, stop := context.WithTimeout(ctx, gcmTimeout+gcmGrace)
	defer stop()
	if !g.confirmGCM(confirming, c) {
		c.update(func(p *peer) { p.hangUp = true })
		return dialect.SubmitDriverResponse(false, "", "Hearth: no response over AES-GCM; submit again")
	}
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	req.Version = g.submitterSeries(ctx, c, req, m.Command.Env["SPARK_HOME"])
	id, text, err := g.cfg.Drivers.Submit(ctx, c.token(), sender.String(), req)
	if err != nil {
		// spark-submit would wait forever if every master gave a standby's response, but it exits
		// once all have disconnected.
		c.update(func(p *peer) { p.hangUp = submit.Unavailable(err) })
		return dialect.SubmitDriverResponse(false, "", g.explain(c, err))
	}
	return dialect.SubmitDriverResponse(true, id, text)
}

// requestOf recovers the options of spark-submit from the DriverWrapper command that it built. The
// driver's class path, library path and JVM options are among the properties.
func requestOf(m message.RequestSubmitDriver) (submit.Request, error) {
	args, env := m.Command.Args, m.Command.Env
	if len(args) < wrapperArgs || m.Scala == "" {
		return submit.Request{}, fmt.Errorf("%w: unrecognized submission: use spark-submit from Spark 3.4 or later",
			model.ErrInvalid)
	}
	props := map[string]string{}
	for _, opt := range m.Command.JavaOpts {
		if key, value, _ := strings.Cut(opt, "="); strings.HasPrefix(key, "-Dspark.") {
			props[key[len("-D"):]] = value
		}
	}
	// Spark's own defaults must not hide the cluster's.
	if props["spark.driver.cores"] != "" || m.Cores != 1 {
		props["spark.driver.cores"] = strconv.Itoa(m.Cores)
	}
	if props["spark.driver.memory"] != "" || m.MemoryMiB != 1024 {
		props["spark.driver.memory"] = fmt.Sprintf("%dm", m.MemoryMiB)
	}
	props["spark.driver.supervise"] = strconv.FormatBool(m.Supervise)
	return submit.Request{
		Resource: m.JarURL, MainClass: args[wrapperArgs-1], Args: args[wrapperArgs:], Properties: props,
		Env: submit.InheritedEnv(env, props), User: cmp.Or(env["SPARK_USER"], env["USER"]),
		Scala: m.Scala,
	}, nil
}

// driverStatus responds to the polls that follow a submission.
func (g *Gateway) driverStatus(ctx context.Context, c *conn, id string) []byte {
	p := c.state()
	status, err := g.cfg.Drivers.Status(ctx, c.tokenFor(id), id)
	var out message.DriverStatus
	switch {
	case err == nil:
		out = message.DriverStatus{
			Found: true, State: status.State, Worker: string(status.Worker), WorkerHostPort: status.WorkerAddr,
			Exception: status.Failure,
		}
		// Only an exception makes spark-submit exit with an error, and then it does not log the state.
		if status.State == string(driverstate.Killed) && !p.sentKill {
			out.Exception = fmt.Sprintf("the driver is %s: %s", status.State, status.KillReason)
		}
	case !errors.Is(err, model.ErrNotFound):
		out.Exception = g.explain(c, err)
	}
	return p.dialect.DriverStatusResponse(out)
}

// killDriver handles org.apache.spark.deploy.Client. spark-submit --kill uses REST instead.
func (g *Gateway) killDriver(ctx context.Context, c *conn, id string) []byte {
	p := c.state()
	c.update(func(p *peer) { p.sentKill = true })
	drivers := g.cfg.Drivers
	// Every job knows the shared secret, so it must not be enough to kill a driver.
	drivers.TokenRequired = drivers.TokenRequired || g.cfg.ClusterTLS
	if err := drivers.Kill(ctx, c.tokenFor(id), id); err != nil {
		c.update(func(p *peer) { p.hangUp = submit.Unavailable(err) })
		return p.dialect.KillDriverResponse(id, false, g.explain(c, err))
	}
	return p.dialect.KillDriverResponse(id, true, "Kill request for "+id+" submitted")
}

// explain logs a failed request and returns the message for spark-submit.
func (g *Gateway) explain(c *conn, err error) string {
	g.cfg.Log.Warn("Spark cluster-mode request failed", "peer", c.nc.RemoteAddr().String(), "err", err)
	if submit.Unavailable(err) {
		return standbyPrefix + err.Error()
	}
	return "Hearth rejected the request: " + err.Error()
}
