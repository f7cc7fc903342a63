package bench

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"text/tabwriter"
)

// reportVersion is the version of the JSON output.
const reportVersion = 1

// Report is the result of a benchmark.
type Report struct {
	Version   int      `json:"version"`
	Benchmark string   `json:"benchmark"`
	Figures   []Figure `json:"figures"`
	Claims    []Claim  `json:"claims"`
	// Notes describe the method.
	Notes []string `json:"notes,omitempty"`
}

// Figure is the median of a measurement over several runs.
type Figure struct {
	Name string `json:"name"`
	Unit string `json:"unit"`
	Interval
	Runs int `json:"runs"`
}

// Claim compares a measurement with its target.
type Claim struct {
	Name string `json:"name"`
	Interval
	Target float64 `json:"target"`
	// AtMost is set if the target is a maximum. Otherwise it is a minimum.
	AtMost bool `json:"at_most,omitempty"`
	// Missing says why there is no measurement, such as a peer that is not installed. The claim then fails.
	Missing string `json:"missing,omitempty"`
	Met     bool   `json:"met"`
}

// NewReport returns an empty report.
func NewReport(benchmark string) *Report {
	return &Report{Version: reportVersion, Benchmark: benchmark, Figures: []Figure{}, Claims: []Claim{}}
}

// Figure adds the median of runs, unless runs is empty.
func (r *Report) Figure(name, unit string, runs []float64) {
	if len(runs) > 0 {
		r.Figures = append(r.Figures, Figure{Name: name, Unit: unit, Interval: MedianInterval(runs), Runs: len(runs)})
	}
}

// AtLeast adds a claim that is met if the lower bound of v reaches target.
func (r *Report) AtLeast(name string, v Interval, target float64) {
	r.Claims = append(r.Claims, Claim{Name: name, Interval: v, Target: target, Met: v.Low >= target})
}

// AtMost adds a claim that is met if v does not exceed target.
func (r *Report) AtMost(name string, v, target float64) {
	r.Claims = append(r.Claims, Claim{Name: name, Interval: Interval{v, v, v}, Target: target, AtMost: true, Met: v <= target})
}

// RatioAtMost adds a claim that is met if the median of A/B does not exceed target. The report also shows
// the median's confidence interval.
func (r *Report) RatioAtMost(name string, p Pairs, target float64) {
	v := p.Ratio()
	r.Claims = append(r.Claims, Claim{Name: name, Interval: v, Target: target, AtMost: true, Met: v.Median <= target})
}

// PeerMissing adds a claim that fails because its peer is not installed.
func (r *Report) PeerMissing(name string, target float64, peer string) {
	r.Claims = append(r.Claims, Claim{Name: name, Target: target, Missing: "peer missing: " + peer})
}

// Note adds a note about the method.
func (r *Report) Note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Met reports whether every claim is met.
func (r *Report) Met() bool {
	for _, c := range r.Claims {
		if !c.Met {
			return false
		}
	}
	return true
}

// WriteTable writes the report in human-readable form.
func (r *Report) WriteTable(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(tw, "MEASURED\tMEDIAN\t95 %\tRUNS\tUNIT")
	for _, f := range r.Figures {
		_, _ = fmt.Fprintf(tw, "%s\t%s\t%s\t%d\t%s\n", f.Name, digits(f.Median), between(f.Interval), f.Runs, f.Unit)
	}
	if len(r.Claims) > 0 {
		_, _ = fmt.Fprintln(tw, "\t\t\t\t\nCLAIM\tMEDIAN\t95 %\tRESULT\tTARGET")
	}
	for _, c := range r.Claims {
		if c.Missing != "" {
			_, _ = fmt.Fprintf(tw, "%s\t-\t-\tnot met\t%s\n", c.Name, c.Missing)
			continue
		}
		result := "not met"
		if c.Met {
			result = "met"
		}
		bound := "at least"
		if c.AtMost {
			bound = "at most"
		}
		_, _ = fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s %s\n", c.Name, digits(c.Median), between(c.Interval), result, bound, digits(c.Target))
	}
	if err := tw.Flush(); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	for i, n := range r.Notes {
		if i == 0 {
			_, _ = fmt.Fprintln(w)
		}
		if _, err := fmt.Fprintln(w, n); err != nil {
			return fmt.Errorf("write report: %w", err)
		}
	}
	return nil
}

func between(v Interval) string {
	if v.Low == v.High {
		return "-"
	}
	return digits(v.Low) + " to " + digits(v.High)
}

// digits formats v with three significant digits, or as an integer from 100 up.
func digits(v float64) string {
	if math.Abs(v) >= 100 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
