package job

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestWhy_AnswersInSentences(t *testing.T) {
	tooLarge := api.WhyReason{Code: api.WhyNeverFits, Text: "the job needs 16 GiB per executor; the largest worker offers 8 GiB", Never: true}
	const tooLargeSentence = "The job needs 16 GiB per executor; the largest worker offers 8 GiB."
	for want, why := range map[string]api.Why{
		"Job j (etl) is WAITING, and has waited for 3m20s. It can never start, unless you change the job, the\ncluster or a setting.\n\n" + tooLargeSentence: {
			State: "WAITING", Wanted: 1, Waiting: true, Never: true, AgeMs: 200_400, Reasons: []api.WhyReason{tooLarge},
		},
		"Job j (etl) is RUNNING without an executor, and has waited for 5s.\n\nNone is free.\n\nWait.": {
			DeployMode: api.DeployCluster, State: "RUNNING", Waiting: true, AgeMs: 5000, Remedy: "wait",
			Reasons: []api.WhyReason{{Text: "none is free"}, {Text: "1 job is ahead", Detail: true}},
		},
		"Job j (etl) is RUNNING with 1 of 4 executors, and has waited for 5s.\n\n" + tooLargeSentence + " Waiting will not change that.\n\nuser_cores is 1.": {
			State: "RUNNING", Live: 1, Wanted: 4, Waiting: true, AgeMs: 5000, Reasons: []api.WhyReason{tooLarge, {Text: "user_cores is 1"}},
		},
		"Job j (etl) is RUNNING with 1 executor.\n\nIt is not waiting for anything.": {State: "RUNNING", Live: 1}, // an idle one is not 1 of 0
		"Job j (etl) has FAILED.\n\nExit code 3.\n\nExecutor 0 on w1 failed first.": {
			State: "FAILED", Text: "FAILED: exit code 3", Reasons: []api.WhyReason{{Code: api.WhyFirstFailure, Text: "executor 0 on w1 failed first"}},
		},
		"Job j (etl) has FINISHED.": {State: "FINISHED", Text: "FINISHED: terminated"},
	} {
		why.ID, why.Name, why.DeployMode = "j", "etl", api.DeployClient
		if diff := cmp.Diff(want+"\n", clitest.PrintedWithinWidth(t, func(w io.Writer) error { return printWhy(w, why) })); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestWhy_EveryCodeIsDocumented(t *testing.T) {
	read := func(path string) string {
		data, err := os.ReadFile("../../../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	docs := read("docs/internals/scheduling-rules.md") + read("docs/users/troubleshooting.md")
	codes := regexp.MustCompile(`WhyCode = "(\w+)"`).FindAllStringSubmatch(read("api/why.go")+read("api/slowrun/causes.go")+
		read("cmd/internal/cli/job/schedule_why.go")+read("cmd/internal/cli/job/why_slow.go"), -1)
	if len(codes) < 30 {
		t.Errorf("only %d codes were found", len(codes))
	}
	for _, code := range codes {
		if !strings.Contains(docs, "\n| `"+code[1]+"` |") {
			t.Errorf("no table in docs/internals/scheduling-rules.md or docs/users/troubleshooting.md has a row for %s", code[1])
		}
	}
}
