package model

import "fmt"

// EncodedSubmission is a JobSpec as the replicated state keeps it between runs; see codec.DecodeSubmission.
// It is immutable.
type EncodedSubmission []byte

// OwnSettings is what the submitter of a Spark driver has chosen, before any defaults. It is immutable.
type OwnSettings struct {
	// Properties has no credentials. It also lacks SparkRequirementsProperty, which may be large.
	Properties map[string]string
	// Requirements is set if the requirements in JobSpec.Python, or their absence, are the submitter's choice.
	Requirements bool
	// Release and Scala select the installation that matches the submitter's own Spark. They may be empty.
	Release, Scala string
}

func (o *OwnSettings) bytes() int {
	if o == nil {
		return 0
	}
	n := len(o.Release) + len(o.Scala)
	for name, value := range o.Properties {
		n += len(name) + len(value)
	}
	return n
}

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

// WithProgramOf returns s with the parts of another Spark driver that do not follow from Spark properties.
func (s JobSpec) WithProgramOf(other JobSpec) JobSpec {
	s.Name, s.Named, s.User = other.Name, other.Named, other.User
	s.Command, s.Files, s.Artifacts = other.Command, other.Files, other.Artifacts
	s.ReadOnlyDir = other.ReadOnlyDir
	return s
}

// WithoutRunValues returns a copy without the values that Hearth may choose for each run: the due time, the Python
// lock, the masters' addresses, the size of Spark executors, and all that the cluster's defaults can change. It is for
// comparisons, and cannot be run.
func (s JobSpec) WithoutRunValues() JobSpec {
	if s.OwnSettings != nil {
		return JobSpec{OwnSettings: s.OwnSettings}.WithProgramOf(s)
	}
	s = s.Clone()
	s.PythonLock, s.ScheduledTime, s.DirSeenAt = "", "", 0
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
