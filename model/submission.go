package model

import "fmt"

// Submission is a job as its owner submitted it, and is enough to run it again. Exactly one of App and Driver is
// set. App is a batch job or a service: the driver of any other application does not run in the cluster.
type Submission struct {
	App    *JobSpec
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
	case s.PythonLock != "" && CheckPythonLock(s.PythonLock) != nil:
		return CheckPythonLock(s.PythonLock)
	case s.Driver != nil:
		return s.Driver.Validate()
	case s.App.Driver != "":
		return fmt.Errorf("%w: a submission cannot belong to a cluster-mode driver; omit the driver", ErrInvalid)
	case s.App.Kind.HasDriver():
		return fmt.Errorf("%w: the driver of a %s application runs outside the cluster, "+
			"so the masters cannot start it; submit it in cluster mode", ErrInvalid, s.App.Kind)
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

// Kind returns KindBatch, KindService or KindDriver.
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

// Clone returns a copy whose spec may be modified.
func (s Submission) Clone() Submission {
	if s.Driver != nil {
		s.Driver = new(s.Driver.Clone())
	} else {
		s.App = new(s.App.Clone())
	}
	return s
}

// WithoutRunValues returns a copy without the values that Hearth may choose for each run: the due time, the Python
// lock, the masters' addresses, and the size of Spark executors. It is for comparisons, and cannot be run.
func (s Submission) WithoutRunValues() Submission {
	s = s.Clone()
	s.PythonLock, s.Process().ScheduledTime = "", ""
	s.Process().RequireCapabilities()
	if d := s.Driver; d != nil {
		d.MemoryMiB, d.Overhead = d.Profile().HeapMiB(), Overhead{}
		d.ExecutorProfile = Profile{}
		for _, name := range []string{ // package spark/submit writes these
			"spark.master", "spark.executor.cores", "spark.executor.memory", "spark.executorEnv.HEARTH_DEFAULTS",
			"spark.dynamicAllocation.enabled", "spark.dynamicAllocation.initialExecutors",
			"spark.shuffle.service.enabled", "spark.shuffle.service.port", "spark.executorEnv." + SparkShufflePortVar,
		} {
			delete(d.SparkProperties, name)
		}
	}
	return s
}
