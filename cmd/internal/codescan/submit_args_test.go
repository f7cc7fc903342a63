package codescan

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/spark/jvm"
)

func TestResultProperties_AreTheSameInPython(t *testing.T) {
	python := strings.ReplaceAll(string(jvm.PythonClient().Data), "\"\n    r\"", "")
	if !strings.Contains(python, resultProperties) {
		t.Errorf("hearth_spark.py lacks %s", resultProperties)
	}
}
