package api

import "github.com/hearthd/hearth/model"

// ProcessView holds the ProcessSpec options that any viewer may see. It is an allowlist: the command,
// environment and files can contain secrets.
type ProcessView struct {
	Disconnect   string            `json:"disconnect"`               // keep or singleton
	Require      map[string]string `json:"require,omitempty"`        // labels of workers; not in a list
	MaxRuntimeMs int64             `json:"max_runtime_ms"`           // by the cluster's clock; 0 = no limit
	KillGraceMs  int64             `json:"kill_grace_ms"`            // 0 = the setting kill_grace
	RetryDelayMs int64             `json:"retry_delay_ms,omitempty"` // 0 = the default
	Replace      bool              `json:"replace,omitempty"`
	Notify       string            `json:"notify,omitempty"` // name of a webhook
	// Retries is how often the job runs again after a failure: for a batch job, each index or the whole gang. It is
	// absent for a service or a supervised driver without a limit, and for another job that runs only once.
	Retries *int `json:"retries,omitempty"`
	// ScheduledTime is the due time, if a schedule has started the job.
	ScheduledTime string `json:"scheduled_time,omitempty"`
}

// ProcessViewOf is like SpecViewOf.
func ProcessViewOf(s *model.JobSpec) ProcessView {
	v := ProcessView{
		Disconnect: string(s.Disconnect.Effective()), Require: nonNil(s.Require),
		MaxRuntimeMs: s.MaxRuntimeMs, KillGraceMs: s.KillGraceMs,
		Replace: s.Replace, Notify: s.Notify, ScheduledTime: s.ScheduledTime, RetryDelayMs: s.RetryDelayMs,
	}
	switch {
	case s.Retries > 0, s.Completions > 1: // the default of an array is not 0
		v.Retries = new(s.Retries)
	case s.MaxFailures > 0:
		v.Retries = new(s.MaxFailures - 1)
	}
	return v
}

func nonNil(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// JobSpecView holds the JobSpec options that JobView shows to any viewer.
type JobSpecView struct {
	ProcessView
	Queue string `json:"queue"`
	// MinExecutors is the gang size, or 0 for none.
	MinExecutors int               `json:"min_executors"`
	Prefer       map[string]string `json:"prefer,omitempty"` // not in a list
	// Driver is the owning cluster-mode driver, if any.
	Driver model.JobID `json:"driver"`
	// DriverAddr is the host:port of the driver, if there is one.
	DriverAddr string `json:"driver_addr"`
	// UIURL is where to open a Spark driver's web UI, if it has one. With TLS or required tokens, that is
	// never an address that the driver has chosen.
	UIURL string `json:"ui_url"`
	// Sizing says in one line what Hearth has chosen for a Spark application's executors, if anything. It is
	// not in a list.
	Sizing string `json:"sizing,omitempty"`
}

// SpecViewOf returns the public options of s with defaults applied. Its maps are never nil and may be
// shared with s.
func SpecViewOf(s *model.JobSpec) JobSpecView {
	v := JobSpecView{
		ProcessView: ProcessViewOf(s), Queue: s.QueueName(), MinExecutors: s.MinExecutors,
		Prefer: nonNil(s.Prefer), Driver: s.Driver, DriverAddr: s.DriverAddr,
	}
	if s.Spark != nil {
		v.UIURL, v.Sizing = s.Spark.UIURL, s.Spark.Sizing
	}
	return v
}

// BatchView describes the indexes of a job. JobView counts the successful ones.
type BatchView struct {
	Gang          bool  `json:"gang"` // the indexes fail and restart together
	Failed        int   `json:"failed"`
	FailedIndexes []int `json:"failed_indexes,omitempty"` // sorted, at most MaxFailedIndexes; not in a list
}
