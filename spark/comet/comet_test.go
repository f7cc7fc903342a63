package comet

import (
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestRelease_IsTheSameEverywhere(t *testing.T) {
	for file, wanted := range map[string][]string{
		"tools/jars.txt": {artifact + ":" + Version},
		"deploy/ansible/roles/hearth/defaults/main.yml": {"name: " + JarName, artifact + "/" + Version + "/", SHA256},
		"spark/jvm/core/src/main/java/io/hearthd/spark/comet/Comet.java": {
			`"` + Property + `"`, `"` + Plugin + `"`, `"` + versionProperty + `"`, `"` + memoryProperty + `"`, `"` + ReasonProperty + `"`,
		},
	} {
		data, err := os.ReadFile("../../" + file)
		for _, want := range wanted {
			if !strings.Contains(string(data), want) {
				t.Errorf("%s lacks %s (%v)", file, want, err)
			}
		}
	}
}

func TestNote_FollowsTheRegistration(t *testing.T) {
	for option, want := range map[string]string{
		"-Dspark.network.timeout=1":       "",
		"-D" + versionProperty + "=1.0":   "Comet 1.0",
		"-D" + ReasonProperty + "=a=b\nc": "none, because a=b c",
	} {
		for _, size := range []string{"", "executors get 4 cores; more"} {
			line := OutcomeOf(&model.SparkSpec{JavaOpts: []string{option}}).AddNote(size)
			if rest, note := CutNote(line); rest != size || note != want {
				t.Errorf("%q: got %q and %q, want %q and %q", option, rest, note, size, want)
			}
		}
	}
}
