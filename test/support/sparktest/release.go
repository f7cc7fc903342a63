package sparktest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/javaser"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/message"
)

// Workers returns one worker for each list of releases, such as "3.5.10 4.0.5". Releases have their
// default Scala version, unless one is given as in "3.5.10/2.13".
func Workers(lists ...string) (ws release.Workers) {
	for _, list := range lists {
		labels := map[string]string{}
		for name := range strings.FieldsSeq(list) {
			in := launch.Installation{Scala: "2.13"}
			if in.Version = strings.TrimSuffix(name, "/2.13"); in.Version == name && name < "4" {
				in.Scala = "2.12"
			}
			maps.Copy(labels, in.Labels())
		}
		ws = append(ws, labels)
	}
	return ws
}

// Home returns a directory that passes for Java and for a build such as "2.13-4.0.1".
func Home(t testing.TB, build string) string {
	t.Helper()
	home := t.TempDir()
	for _, name := range []string{"jars/spark-core_" + build + ".jar", "bin/java"} {
		path := filepath.Join(home, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	return home
}

// Verify returns the response of a JVM's EndpointVerifier to the content of a request, if the endpoint
// exists. version is "3.4.4", "3.5.0", "3.5.10", "4.1.4" or "4.2.1"; any other has unknown classes.
func Verify(version string, content []byte) frame.Frame {
	const task, artifacts = "org.apache.spark.TaskContext", "org.apache.spark.JobArtifactState"
	classes, known := map[string]map[string]int64{
		"3.4.4":  {task: 3854053913152816719},
		"3.5.0":  {task: 3854053913152816719, artifacts: 5},
		"3.5.10": {task: 3072778680277101342, artifacts: 5},
		"4.1.4":  {task: 3058188905901331225, artifacts: 6},
		"4.2.1":  {task: 4513087288565312090, artifacts: 6},
	}[version]
	if !known {
		classes = map[string]int64{task: 7}
	}
	for _, field := range must(javaser.Unmarshal(content)).(*javaser.Object).Fields {
		if c, ok := field.(*javaser.Class); ok && classes[c.Name] != 0 && classes[c.Name] != c.UID {
			return frame.Frame{Type: frame.Failure, Body: fmt.Appendf(nil,
				"java.io.InvalidClassException: %s; local class incompatible: stream classdesc serialVersionUID = %d, "+
					"local class serialVersionUID = %d\n\tat java.base/java.io.ObjectStreamClass", c.Name, c.UID, classes[c.Name])}
		}
	}
	return frame.Frame{Type: frame.Response, Body: message.Boolean(true)}
}
