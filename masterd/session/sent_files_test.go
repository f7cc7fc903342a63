package session

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func TestAddSentFiles_PlacesFilesAndNamedJars(t *testing.T) {
	driver := &model.JobSpec{ProcessSpec: model.ProcessSpec{
		Files:           []model.File{{Name: "app.conf"}, {Name: "agent.jar"}, {Name: "job.py"}},
		Artifacts:       []model.Artifact{{Name: "model.bin"}, {Name: "lib.jar"}, {Name: "env.tgz"}, {Name: projectzip.Name}},
		SparkProperties: map[string]string{sparkconf.Files: "./app.conf,s3a://b/job.py,./model.bin"},
	}}
	for _, tc := range []struct {
		spark model.SparkSpec
		env   string
		chdir string
		want  string
	}{
		{want: "app.conf model.bin"},
		{spark: model.SparkSpec{JavaOpts: []string{"-javaagent:./agent.jar=x"}}, want: "app.conf agent.jar model.bin"},
		{spark: model.SparkSpec{ClassPath: []string{"lib.jar", "/opt/*"}}, want: "app.conf model.bin lib.jar"},
		{spark: model.SparkSpec{ClassPath: []string{"./*"}}, want: "app.conf agent.jar model.bin lib.jar"},
		{env: "JAVA_TOOL_OPTIONS=-javaagent:agent.jar", want: "app.conf agent.jar model.bin"},
		{env: "PYSPARK_PYTHON=env.tgz/bin/python", want: "app.conf model.bin"},
		{env: sparkconf.StockEnv},
		{chdir: "/shared", want: "app.conf model.bin " + projectzip.Name},
	} {
		executor := wire.LaunchSpec{Spark: &tc.spark}
		executor.Command = model.Command{Env: []string{tc.env}, Dir: tc.chdir}
		addSentFiles(&executor, driver)
		var got []string
		for _, f := range executor.Files {
			got = append(got, f.Name)
		}
		for _, a := range executor.Artifacts {
			got = append(got, a.Name)
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%+v %s: got %q, want %s", tc.spark, tc.env, got, tc.want)
		}
	}
}
