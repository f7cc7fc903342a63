package comet

import (
	"strings"

	"github.com/hearthd/hearth/model"
)

// A registration includes the properties that start with spark.network as JVM options for the executors.
const (
	versionProperty = "spark.network.hearth.comet"
	memoryProperty  = "spark.network.hearth.cometMemory"
	// ReasonProperty says why a job with Optional runs without Comet. It is set by the first place that finds out.
	ReasonProperty = "spark.network.hearth.withoutComet"
)

// Outcome is what a driver has decided. It is zero for a job that has not asked for Comet.
type Outcome struct {
	// Version is the release that the executors need, or empty without Comet.
	Version string
	// NeedsMemory is set unless the job has sized Spark's off-heap memory itself.
	NeedsMemory bool
	// Reason is the value of ReasonProperty.
	Reason string
}

// OutcomeOf reads the registration of a Spark application, which may be nil.
func OutcomeOf(app *model.SparkSpec) (o Outcome) {
	if app == nil {
		return o
	}
	for _, option := range app.JavaOpts {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "-D" + versionProperty:
			o.Version = value
		case "-D" + memoryProperty:
			o.NeedsMemory = value == "true"
		case "-D" + ReasonProperty:
			o.Reason = value
		}
	}
	return o
}

const (
	noteStart     = "accelerator: "
	noteSeparator = "; "
)

// AddNote appends the outcome to the line that says what Hearth has chosen for a job, such as model.SparkSpec.Sizing.
func (o Outcome) AddNote(line string) string {
	var note string
	switch {
	case o.Version != "":
		note = "Comet " + o.Version
	case o.Reason != "":
		note = "none, because " + o.Reason
	default:
		return line
	}
	return strings.TrimPrefix(line+noteSeparator+noteStart+model.PrintableName(note), noteSeparator)
}

// CutNote undoes AddNote.
func CutNote(line string) (rest, note string) {
	rest, note, _ = strings.Cut(line, noteStart)
	return strings.TrimSuffix(rest, noteSeparator), note
}
