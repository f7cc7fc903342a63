package submit

import (
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
)

func TestPerishable_NamesWhatWillBreak(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("job.conf", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	command := func(argv ...string) model.Command { return model.Command{Argv: argv} }
	for name, c := range map[string]struct {
		process  model.ProcessSpec
		envFlags []string
		want     string // "" for no warning
	}{
		"plain":       {model.ProcessSpec{Command: command("/bin/sh", ".", "other.conf")}, []string{"MODE=full"}, ""},
		"sent file":   {model.ProcessSpec{Command: command("cat", "./job.conf"), Files: []model.File{{Name: "job.conf"}}}, nil, ""},
		"project":     {model.ProcessSpec{Command: command("cat", "job.conf"), Files: []model.File{{Name: projectzip.Name}}}, nil, ""},
		"unsent file": {model.ProcessSpec{Command: command("etl", "--conf=job.conf")}, nil, "names job.conf on this machine"},
		"directory":   {model.ProcessSpec{Command: model.Command{Dir: "/home/ann"}}, nil, "starts in /home/ann"},
		"copied":      {model.ProcessSpec{}, []string{"SESSION"}, "today's values"},
		"token":       {model.ProcessSpec{SparkProperties: map[string]string{"spark.hadoop.fs.s3a.session.token": "abcdef123456"}}, nil, "--secret"},
		"signed URL":  {model.ProcessSpec{Command: command("etl", "https://s3.example.org/a?X-Amz-Signature=1")}, nil, "signature expires"},
		"artifact":    {model.ProcessSpec{Artifacts: []model.Artifact{{URL: "https://example.org/latest"}}}, nil, "digest is fixed"},
	} {
		got := strings.Join(perishable(model.JobSpec{ProcessSpec: c.process}, c.envFlags, false), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestPerishable_AcceptsAChosenDirectory(t *testing.T) {
	process := model.ProcessSpec{Command: model.Command{Dir: "/shared/shop"}}
	if got := perishable(model.JobSpec{ProcessSpec: process}, nil, true); len(got) > 0 {
		t.Errorf("got %q, want no warning", got)
	}
}
