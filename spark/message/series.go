package message

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/javaser"
)

// taskContextUIDs returns the serialVersionUID of TaskContext in each series. It is the same in all
// patch releases that were checked, except that 3.5.0 still has that of 3.4.
func (d Dialect) taskContextUIDs() map[string]int64 {
	if d.scala == scala212 {
		return map[string]int64{"3.4": 3854053913152816719, "3.5": 3072778680277101342}
	}
	return map[string]int64{
		"3.4": -3876621010402737234, "3.5": -7950859783289890314, "4.0": -680335732533056488,
		"4.1": 3058188905901331225, "4.2": 4513087288565312090, "4.3": 1607779163460615179,
	}
}

var localUID = regexp.MustCompile(`local class serialVersionUID = (-?\d+)`)

// FindSeries returns the peer's Spark series, such as "3.5", or "" if it cannot tell. ask sends a
// request to the peer's EndpointVerifier, and returns the text of a failure or "" for a response.
//
// No endpoint reports a version. But a JVM checks a class in a field that it then discards: it fails
// if it has that class with another serialVersionUID, and names its own. It also logs that failure,
// so guess should be the likeliest series.
func (d Dialect) FindSeries(guess string, ask func(request []byte) (failure string, err error)) string {
	uids := d.taskContextUIDs()
	uid, _, ok := d.classUID("org.apache.spark.TaskContext", uids[guess], ask)
	if ok && uid == uids["3.4"] {
		switch _, differs, ok := d.classUID("org.apache.spark.JobArtifactState", 0, ask); { // new in 3.5.0
		case !ok:
			return ""
		case differs:
			return "3.5"
		}
	}
	for series, want := range uids {
		if ok && uid == want {
			return series
		}
	}
	return ""
}

// classUID returns the peer's serialVersionUID of a class. It returns guess if the class is missing.
func (d Dialect) classUID(class string, guess int64, ask func([]byte) (string, error)) (uid int64, differs, ok bool) {
	failure, err := ask(javaser.Marshal(d.object(checkExistenceClass, javaser.String("name", EndpointVerifier),
		javaser.Ref("probe", "java.lang.Object", javaser.New(class, guess).Class))))
	match := localUID.FindStringSubmatch(failure)
	if match == nil {
		return guess, false, err == nil && failure == ""
	}
	uid, err = strconv.ParseInt(match[1], 10, 64)
	return uid, true, err == nil
}

// LikelySeries returns the series that most probably sent the registration, and whether that is
// certain. It returns "" for an unknown build.
func (m RegisterApplication) LikelySeries() (series string, certain bool) {
	switch m.Build {
	case model.Spark35, model.Spark35Scala213:
		return "3.5", false
	case model.Spark41:
		// SparkContext adds this option before 4.2, but so can a user.
		if slices.Contains(m.Command.JavaOpts, "-Djdk.reflect.useDirectMethodHandle=false") {
			return "4.1", false
		}
		return "4.2", false
	case model.Spark40, model.Spark43:
	}
	return string(m.Build), m.Build != ""
}
