package submit

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/driverstate"
)

const (
	// callTimeout ends a call before Spark's clients give up, which they do after 10 s.
	callTimeout = 8 * time.Second
	// submitTimeProperty is when spark-submit started, in Unix milliseconds.
	submitTimeProperty = "spark.app.submitTime"
	// retryWindow is how long after its submit time an identical REST request counts as a retry.
	retryWindow = 2 * time.Minute
	killReason  = "killed through Spark's submission API"
)

// ByteCost estimates the CPU time for each byte of a submission. Most of it is the search for passwords.
const ByteCost = 400 * time.Nanosecond

// Cluster is the part of client.Client that a Service uses.
type Cluster interface {
	SubmitJobWithID(ctx context.Context, requestID string, spec model.JobSpec) (api.SubmitJobResponse, error)
	Job(ctx context.Context, req api.JobRequest) (api.JobView, error)
	KillJob(ctx context.Context, id model.JobID, reason string) error
	KillDrivers(ctx context.Context, reason string) error
	Close() error
}

// Service handles submissions on any master by calling the leader. It is safe for concurrent use.
// Each method blocks for at most 8 s.
type Service struct {
	// Connect returns a client that presents token. If token is empty, user is the caller's
	// unverified name.
	Connect func(token model.Secret, user string) (Cluster, error)
	// TokenRequired rejects calls without a token. A user's own Spark secret counts as one.
	TokenRequired bool
	// Secured makes Submit return a model.SubmissionID, which Status and Kill accept in place of a
	// token.
	Secured bool
	// Masters returns the host:port of every master's Spark RPC port.
	Masters func() []string
	// Workers returns the labels of the workers, from a replica that may be stale.
	Workers func() release.Workers
	// Defaults returns the cluster's Spark defaults, from the same replica.
	Defaults func() map[string]string
	// WorkerAddr returns the host:port of a worker, or "" if it is unknown.
	WorkerAddr func(model.WorkerID) string
}

// Status is a driver's status in Spark's terms.
type Status struct {
	// State is a name from Spark's DriverState.
	State string
	// Worker and WorkerAddr are set unless the driver is queued or has never been placed.
	Worker     model.WorkerID
	WorkerAddr string
	// Failure is the cause of the states FAILED and ERROR.
	Failure string
	// KillReason is the cause of the state KILLED.
	KillReason string
}

// Unavailable reports whether err means that this master could not get a response from the leader.
// Another master may succeed.
func Unavailable(err error) bool {
	return errors.Is(err, model.ErrNoLeader) || errors.Is(err, model.ErrUnavailable) ||
		errors.Is(err, model.ErrOutcomeUnknown)
}

// Submit queues a driver, and returns its submission ID and a message for the user. sender is the address of
// spark-submit's RPC endpoint, or empty for a REST request. All masters return the same driver for
// the requests of one spark-submit process.
func (s Service) Submit(
	ctx context.Context, token model.Secret, sender string, r Request,
) (id, message string, err error) {
	sent, workers := r, s.Workers()
	var size, lacksSecrets, lacksShell string
	if sender != "" { // a REST request has only the variables that its sender has chosen
		r, lacksShell = r.withoutShell()
	}
	r.Properties = maps.Clone(r.Properties)
	RemoveCopiedDefaults(r.Properties)
	// spark-submit always sends this list, so an empty one does not mean that the user has cleared it.
	if r.Properties[pyFilesProperty] == "" {
		delete(r.Properties, pyFilesProperty)
	}
	r, otherSpark := r.Translate().WithDefaults(s.Defaults()).SelectSpark(workers)
	err = s.call(ctx, token, model.PrintableName(r.User), func(ctx context.Context, c Cluster) error {
		spec, err := r.JobSpec(s.Masters())
		if err != nil {
			return err
		}
		if needsName(&spec) && r.hasDefaultName() {
			return errNeedsName
		}
		// Masters may differ in their defaults, and during an upgrade in the variables that they keep.
		requestID, err := sent.requestID(token, sender)
		if err != nil {
			return err
		}
		resp, err := c.SubmitJobWithID(ctx, requestID, spec)
		id, size, lacksSecrets = string(resp.Job), resp.Sizing, resp.Warning
		if s.Secured && resp.Key != "" {
			id = model.SubmissionID(resp.Job, resp.Key).Reveal()
		}
		return err
	})
	if err != nil {
		return "", "", err
	}
	message = "Driver successfully submitted as " + id
	if size != "" {
		message += " (" + size + ")"
	}
	for _, warning := range []string{otherSpark, r.Warning(), lacksShell, lacksSecrets} {
		if warning != "" {
			message += " (warning: " + warning + ")"
		}
	}
	return id, message, nil
}

// requestID returns an ID that is the same on every master. Over RPC, spark-submit sends its request
// to all masters; over REST, it repeats it at the next master after a failure. The submit time
// distinguishes a later process with the same options and port.
func (r Request) requestID(token model.Secret, sender string) (string, error) {
	ms, err := strconv.ParseInt(r.Properties[submitTimeProperty], 10, 64)
	timed := err == nil
	recent := timed && time.Since(time.UnixMilli(ms)).Abs() <= retryWindow
	switch {
	case sender != "" && !timed:
		return "", fmt.Errorf("%w: the submission has no %s; use spark-submit from Spark 3.4 or later",
			model.ErrInvalid, submitTimeProperty)
	case sender == "" && !recent:
		return "spark-" + rand.Text(), nil // a handwritten request, or a copy of an old one
	}
	// The ID is stored, so it must not be derived from a password that could be guessed.
	text := fmt.Appendf(nil, "%q %q %q %q %q %q %q",
		token.Reveal(), sender, r.Resource, r.MainClass, r.Args, r.driverProperties(), r.driverEnv())
	return fmt.Sprintf("spark-%x", sha256.Sum256(text)), nil
}

// Status asks the leader for a driver's status. A replica could miss a new driver, which clients
// treat as a failed job. The error for an unknown driver wraps model.ErrNotFound.
func (s Service) Status(ctx context.Context, token model.Secret, id string) (Status, error) {
	var v api.JobView
	err := s.callFor(ctx, token, id, func(ctx context.Context, c Cluster, id model.JobID) error {
		job, err := c.Job(ctx, api.JobRequest{ID: string(id), Strong: true, RecordOnly: true})
		if err != nil {
			return err
		}
		if job.ID != id { // Hearth accepts a prefix, but Spark does not
			return fmt.Errorf("%w: driver %s", model.ErrNotFound, id)
		}
		v = job
		return nil
	})
	if err != nil {
		return Status{}, err
	}
	state := driverstate.OfView(&v)
	status := Status{State: string(state)}
	switch state {
	case driverstate.Running, driverstate.Killing: // Spark has no KILLING
		status.State = string(driverstate.Running)
	case driverstate.Failed, driverstate.Error:
		status.Failure = v.Reason
	case driverstate.Killed:
		status.KillReason = v.Reason
	case driverstate.Submitted, driverstate.Relaunching, driverstate.Finished:
	}
	if v.Driver.Worker != "" && !state.Queued() {
		status.Worker, status.WorkerAddr = v.Driver.Worker, s.WorkerAddr(v.Driver.Worker)
	}
	return status, nil
}

// Kill asks the leader to kill a driver, and does not wait for it to exit. The error wraps
// model.ErrNotFound or model.ErrEnded if there is nothing to kill.
func (s Service) Kill(ctx context.Context, token model.Secret, id string) error {
	return s.callFor(ctx, token, id, func(ctx context.Context, c Cluster, id model.JobID) error {
		return c.KillJob(ctx, id, killReason)
	})
}

// KillAll kills every cluster-mode driver, including those that do not run Spark. It requires the
// operator role.
func (s Service) KillAll(ctx context.Context, token model.Secret) error {
	return s.call(ctx, token, "", func(ctx context.Context, c Cluster) error { return c.KillDrivers(ctx, killReason) })
}

// callFor is call for a request about one driver, which id names with or without its key. A token
// takes precedence over the key, so that the audit log names its user.
func (s Service) callFor(
	ctx context.Context, token model.Secret, id string, f func(context.Context, Cluster, model.JobID) error,
) error {
	_, _, hasKey := model.ParseSubmissionID(model.Secret(id))
	useKey := hasKey && token == ""
	if useKey {
		token = model.Secret(id)
	}
	driver := model.JobID(model.WithoutSubmissionKeys(id))
	notFound := fmt.Errorf("%w: driver %.64q", model.ErrNotFound, driver)
	err := s.call(ctx, token, "", func(ctx context.Context, c Cluster) error {
		if !model.ValidDriverID(driver) { // the masters would also read or kill an application
			return notFound
		}
		return f(ctx, c, driver)
	})
	if useKey && errors.Is(err, model.ErrUnauthenticated) {
		return notFound // Airflow would poll forever after any other error
	}
	return err
}

func (s Service) call(
	ctx context.Context, token model.Secret, user string, f func(context.Context, Cluster) error,
) error {
	if token == "" && s.TokenRequired {
		return fmt.Errorf("%w: this cluster requires an access token or a user's Spark secret: "+
			"submit with the file that `hearth spark properties` writes; in other requests, "+
			"use the whole ID that spark-submit printed, or send \"Authorization: Bearer TOKEN\" to the REST port",
			model.ErrUnauthenticated)
	}
	c, err := s.Connect(token, user)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return f(ctx, c)
}
