package model

import "fmt"

// EncodedSubmission is a JobSpec as the replicated state keeps it between runs; see codec.DecodeSubmission.
// It is immutable.
type EncodedSubmission []byte

// Repeatable reports whether the masters can start the job again from its spec. They cannot if a program outside
// the cluster drives it, or if the program of a cluster-mode driver has registered it.
func (s *JobSpec) Repeatable() bool { return s.Driver == "" && !s.Kind.HasDriver() }

// ValidateRepeatable is like Validate, but also requires that the job is Repeatable.
func (s JobSpec) ValidateRepeatable() error {
	switch {
	case s.Driver != "":
		return fmt.Errorf("%w: a submission cannot belong to a cluster-mode driver; omit the driver", ErrInvalid)
	case s.Kind.HasDriver():
		return fmt.Errorf("%w: the driver of a %s application runs outside the cluster, "+
			"so the masters cannot start it; submit it in cluster mode", ErrInvalid, s.Kind)
	}
	return s.Validate()
}

// WithoutRunValues returns a copy without the values that Hearth may choose for each run: the due time, the Python
// lock, the masters' addresses, and the size of Spark executors. It is for comparisons, and cannot be run.
func (s JobSpec) WithoutRunValues() JobSpec {
	s = s.Clone()
	s.PythonLock, s.ScheduledTime = "", ""
	s.RequireCapabilities()
	if !s.IsDriver() {
		return s
	}
	s.Profile.MemoryMiB, s.Profile.Overhead = s.Profile.HeapMiB(), Overhead{}
	s.ExecutorProfile = Profile{}
	for _, name := range []string{ // package spark/submit writes these
		"spark.master", "spark.executor.cores", "spark.executor.memory", "spark.executorEnv.HEARTH_DEFAULTS",
		"spark.dynamicAllocation.enabled", "spark.dynamicAllocation.initialExecutors",
		"spark.shuffle.service.enabled", "spark.shuffle.service.port", "spark.executorEnv." + SparkShufflePortVar,
	} {
		delete(s.SparkProperties, name)
	}
	return s
}
