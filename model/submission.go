package model

import "fmt"

// Submission is a job as its owner submitted it, and is enough to run it again. Exactly one of App and Driver is
// set. App is a batch job or a service: the driver of any other application does not run in the cluster.
type Submission struct {
	App    *AppSpec
	Driver *DriverSpec
	// PythonLock pins the libraries that an earlier run has resolved. It may be empty.
	PythonLock string
}

// EncodedSubmission is a Submission as the replicated state keeps it between runs; see codec.DecodeSubmission.
// It is immutable.
type EncodedSubmission []byte

// Validate returns errors that wrap ErrInvalid or ErrTooLarge. The other methods require a valid Submission.
func (s Submission) Validate() error {
	switch {
	case (s.App == nil) == (s.Driver == nil):
		return fmt.Errorf("%w: a submission must have either an application or a driver", ErrInvalid)
	case s.Driver != nil:
		return s.Driver.Validate()
	case s.App.Kind.HasDriver():
		return fmt.Errorf("%w: the driver of a %s application runs outside the cluster, so the masters cannot start it; "+
			"submit it in cluster mode", ErrInvalid, s.App.Kind)
	}
	return s.App.Validate()
}

// Process returns the part that both kinds of spec share. Changing it changes s.
func (s Submission) Process() *ProcessSpec {
	if s.Driver != nil {
		return &s.Driver.ProcessSpec
	}
	return &s.App.ProcessSpec
}

// Name returns the name of the job.
func (s Submission) Name() string {
	if s.Driver != nil {
		return s.Driver.Name
	}
	return s.App.Name
}

// Kind returns KindJob, KindService or KindDriver.
func (s Submission) Kind() Kind {
	if s.Driver != nil {
		return KindDriver
	}
	return s.App.Kind
}

// QueueName returns the job's queue, which is never empty.
func (s Submission) QueueName() string {
	if s.Driver != nil {
		return s.Driver.QueueName()
	}
	return s.App.QueueName()
}
