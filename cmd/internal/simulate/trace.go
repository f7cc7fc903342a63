package simulate

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

const (
	// maxTraceBytes limits a trace after decompression.
	maxTraceBytes = 1 << 30
	// maxTraceValue limits the numbers in a trace, so that their products do not overflow.
	maxTraceValue = 1 << 32
)

// Trace is a log of past jobs. Create one with ReadTrace.
type Trace struct {
	// Truncated is set for a job list whose --limit left out jobs.
	Truncated bool

	swf     bool
	records []record
	skipped omissions
}

// record is one job of a trace.
type record struct {
	name        string // unique; locates the record in the file
	user, queue string
	kind        model.Kind // KindBatch, KindDriver, or KindTasks for executors that share their work
	spark       bool       // the executors of KindTasks are Spark's
	submitMs    int64
	runMs       int64 // if all processes run
	processes   int
	cores       int   // per process
	memoryMiB   int64 // per process
}

func (r record) totalCores() int { return r.processes * r.cores }

func (r record) coreMs() float64 { return float64(r.totalCores()) * float64(r.runMs) }

var swfComment = regexp.MustCompile(`(?m)^[^";\n]*;.*`)

// ReadTrace parses the Standard Workload Format (SWF) or the output of `hearth job list --all -o json`, without
// its active jobs. Either may be gzipped. The error for malformed input names the line or record.
func ReadTrace(r io.Reader) (*Trace, error) {
	data, err := decompress(r)
	if err != nil {
		return nil, err
	}
	text, err := usertext.Decode(data, swfComment)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		return readJobs([]byte(text))
	}
	t, n := &Trace{swf: true}, 0
	for line := range strings.Lines(text) {
		n++
		line, _, _ = strings.Cut(line, ";")
		if columns := strings.Fields(line); len(columns) > 0 {
			if err := t.addSWF(fmt.Sprint("line ", n), columns); err != nil {
				return nil, fmt.Errorf("line %d: %w", n, err)
			}
		}
	}
	return t, nil
}

func decompress(r io.Reader) (data []byte, err error) {
	errTooLarge := fmt.Errorf("%w: the limit is %d bytes; replay a part of it", model.ErrTooLarge, maxTraceBytes)
	if usertext.IsLarger(r, maxTraceBytes) {
		return nil, errTooLarge
	}
	buffered := bufio.NewReader(r)
	r = buffered
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		r, err = gzip.NewReader(buffered)
		if err != nil {
			return nil, err
		}
	}
	// The limit is high, so binary data is refused by its start.
	buffered = bufio.NewReader(r)
	if start, _ := buffered.Peek(1 << 10); strings.Contains(usertext.Lenient(start), "\x00") {
		return nil, fmt.Errorf("%w: it has a NUL byte, so it is not text in UTF-8", model.ErrInvalid)
	}
	data, err = io.ReadAll(io.LimitReader(buffered, maxTraceBytes+1))
	if len(data) > maxTraceBytes {
		return nil, errTooLarge
	}
	return data, err
}

// Field numbers of SWF 2.2 (Chapin et al., JSSPP 1999). A value of -1 means unknown.
const (
	swfSubmit              = 2 // seconds
	swfRun                 = 4 // seconds
	swfProcessors          = 5
	swfUsedKiB             = 7 // per processor
	swfRequestedProcessors = 8
	swfRequestedKiB        = 10 // per processor
	swfStatus              = 11
	swfUser                = 12
	swfQueue               = 15
	swfFields              = 18
)

// addSWF adds a job as a single process. A replay splits it to fit the workers.
func (t *Trace) addSWF(name string, columns []string) error {
	if len(columns) != swfFields {
		return fmt.Errorf("%w: %d fields: an SWF record has %d", model.ErrInvalid, len(columns), swfFields)
	}
	var f [swfFields + 1]float64
	for i, text := range columns {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(v) || math.Abs(v) > maxTraceValue {
			return fmt.Errorf("%w: field %d: %.32q: must be a number of at most %d",
				model.ErrInvalid, i+1, text, maxTraceValue)
		}
		f[i+1] = v
	}
	either := func(field, fallback int) float64 {
		if f[field] > 0 {
			return f[field]
		}
		return f[fallback]
	}
	cores := either(swfProcessors, swfRequestedProcessors)
	r := record{
		name: name, user: columns[swfUser-1], queue: "q" + columns[swfQueue-1], kind: model.KindBatch,
		submitMs: int64(f[swfSubmit] * 1000), runMs: int64(f[swfRun] * 1000),
		processes: 1, cores: int(cores), memoryMiB: int64(max(1, cores*either(swfRequestedKiB, swfUsedKiB)/1024)),
	}
	if f[swfUser] < 0 {
		r.user = "unknown"
	}
	switch {
	case f[swfStatus] >= 2 && f[swfStatus] <= 4: // another line sums up the parts
		t.skipped.add("part of a checkpointed job", name)
	case r.submitMs < 0:
		t.skipped.add("no submit time", name)
	default:
		t.add(r)
	}
	return nil
}

func (t *Trace) add(r record) {
	switch {
	case r.runMs < 1:
		t.skipped.add("no run time", r.name)
	case r.cores < 1:
		t.skipped.add("no cores", r.name)
	default:
		t.records = append(t.records, r)
	}
}

func readJobs(data []byte) (*Trace, error) {
	var v api.JobsResponse
	if err := json.Unmarshal(data, &v); err != nil {
		var offset int64
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			offset = syntax.Offset
		} else if mistyped, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			offset = mistyped.Offset
		}
		return nil, fmt.Errorf("line %d: %w: %w", 1+bytes.Count(data[:offset], []byte("\n")), model.ErrInvalid, err)
	}
	if v.Jobs == nil {
		return nil, fmt.Errorf("%w: no \"jobs\": want the output of `hearth job list --all -o json`; "+
			"for a scenario, omit --workers", model.ErrInvalid)
	}
	t := &Trace{Truncated: v.NextPageToken != ""}
	for n := len(v.Jobs); n > 0; n-- { // oldest first
		name := fmt.Sprintf("record %d (%.64s)", n, v.Jobs[n-1].ID)
		if err := t.addJob(name, v.Jobs[n-1]); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return t, nil
}

// addJob adds a job at its peak size, with the run time that gives its recorded core time.
func (t *Trace) addJob(name string, job api.JobView) error {
	if job.Active {
		t.skipped.add("still active", name)
		return nil
	}
	submitted, err := time.Parse(time.RFC3339, job.SubmittedAt)
	if err != nil {
		return fmt.Errorf("%w: submitted_at %.64q: must be an RFC 3339 time", model.ErrInvalid, job.SubmittedAt)
	}
	peak := job.Footprint
	r := record{name: name, user: job.User, queue: job.Queue, kind: job.Kind, submitMs: submitted.UnixMilli()}
	if job.Driver != nil {
		r.kind = model.KindDriver
	}
	coreMs := job.CoreMs
	// The totals include the driver, which is replayed beside its executors.
	if d := job.Driver; d != nil && d.Cores > 0 && peak.PeakCores > 0 {
		driver := r
		driver.processes, driver.cores, driver.memoryMiB = 1, d.Cores, max(1, d.MemoryMiB)
		driver.runMs = d.CoreMs / int64(d.Cores)
		t.add(driver)
		peak.PeakCores -= d.Cores
		peak.PeakMemoryMiB -= d.MemoryMiB
		if peak.PeakExecutors == 0 || peak.PeakCores <= 0 {
			return nil
		}
		r.name, r.kind = "executors of "+name, model.KindTasks
		coreMs -= d.CoreMs
	}
	r.spark = job.Kind == model.KindSpark || job.Driver != nil
	r.processes = max(1, peak.PeakExecutors)
	r.cores, r.memoryMiB = peak.PeakCores/r.processes, max(1, peak.PeakMemoryMiB/int64(r.processes))
	r.runMs = coreMs / int64(max(1, r.totalCores()))
	if r.kind != model.KindBatch && r.kind != model.KindDriver {
		r.kind = model.KindTasks
	}
	t.add(r)
	return nil
}
