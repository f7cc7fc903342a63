package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// SubmissionView is what was submitted for a job or a schedule. It is only for readers that pass Reader.Owns. Values
// that look like passwords are masked; see model.Redact. Its slices and maps are never nil.
type SubmissionView struct {
	Version int        `json:"version"`
	Kind    model.Kind `json:"kind"`
	Name    string     `json:"name"`
	User    string     `json:"user"`
	Queue   string     `json:"queue"`
	ProcessView

	Command         []string          `json:"command"`
	Env             []string          `json:"env"` // NAME=value
	Dir             string            `json:"dir"`
	Files           []SubmittedFile   `json:"files"`
	Secrets         map[string]string `json:"secrets"` // names of secrets, by target
	SparkProperties map[string]string `json:"spark_properties"`
	// Requirements is the text of the requirements file, and PythonLock the versions that a run has resolved.
	Requirements  string `json:"requirements"`
	PythonVersion string `json:"python_version"`
	PythonLock    string `json:"python_lock"`

	// Cores, MemoryMiB and Resources are the request of one executor, or of the driver. MemoryMiB has no overhead.
	Cores         int            `json:"cores"`
	MemoryMiB     int64          `json:"memory_mib"`
	Resources     map[string]int `json:"resources"`
	EnforceMemory bool           `json:"enforce_memory"`

	// These apply to a driver.
	Spark     bool `json:"spark"`
	Supervise bool `json:"supervise"`

	// These apply to a batch job or a service; see model.JobSpec.
	Executors    int               `json:"executors"`
	Completions  int               `json:"completions"`
	Retries      int               `json:"retries"`
	MinExecutors int               `json:"min_executors"`
	CoresMax     int               `json:"cores_max"`
	Prefer       map[string]string `json:"prefer"`
}

// SubmittedFile is a file in the directory of each process.
type SubmittedFile struct {
	Name string `json:"name"`
	// Source is "embedded" for a file inside the submission, "uploaded" for one on the masters, or a URL.
	Source string `json:"source"`
	SHA256 string `json:"sha256"` // empty for an embedded file
}

// SubmissionViewOf describes a valid submission. The result may share maps with s.
func SubmissionViewOf(s model.Submission) SubmissionView {
	p := s.Process()
	v := SubmissionView{
		Version: ViewVersion, Kind: s.Kind(), Name: s.Name(), Queue: s.QueueName(), ProcessView: ProcessViewOf(p),
		Command: model.Redact(p.Command.Argv), Env: model.Redact(p.Command.Env), Dir: p.Command.Dir,
		Files: submittedFiles(p), Secrets: nonNil(p.Secrets), SparkProperties: redactedProperties(p.SparkProperties),
		PythonLock: s.PythonLock, EnforceMemory: p.EnforceMemory,
		Resources: map[string]int{}, Prefer: map[string]string{},
	}
	if p.Python != nil {
		v.Requirements, v.PythonVersion = p.Python.Requirements, p.Python.Version
	}
	var profile model.Profile
	if d := s.Driver; d != nil {
		profile, v.User, v.Spark, v.Supervise = d.Profile(), d.User, d.Spark, d.Supervise
	} else {
		a := s.App
		profile, v.User, v.Prefer = a.Profile, a.User, nonNil(a.Prefer)
		v.Executors, v.Completions, v.Retries = a.Executors, a.Completions, a.Retries
		v.MinExecutors, v.CoresMax = a.MinExecutors, a.CoresMax
	}
	v.Cores, v.MemoryMiB = profile.Cores, profile.HeapMiB()
	maps.Copy(v.Resources, profile.Resources)
	return v
}

func submittedFiles(p *model.ProcessSpec) []SubmittedFile {
	files := []SubmittedFile{}
	for _, f := range p.Files {
		files = append(files, SubmittedFile{Name: f.Name, Source: "embedded"})
	}
	for _, a := range p.Artifacts {
		file := SubmittedFile{Name: a.Name, Source: "uploaded", SHA256: a.SHA256}
		if !a.Uploaded() {
			file.Source = model.RedactURL(a.URL)
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, b SubmittedFile) int { return strings.Compare(a.Name, b.Name) })
	return files
}

// redactedProperties leaves out the requirements, which have a field of their own.
func redactedProperties(props map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range props {
		if name != model.SparkRequirementsProperty {
			_, out[name], _ = strings.Cut(model.Redact([]string{name + "=" + value})[0], "=")
		}
	}
	return out
}
