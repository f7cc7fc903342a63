package web

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// phrase is a part of a reason or an error, for the template "prose". Those texts quote the output of users'
// programs, so they are never turned into HTML here: the template escapes each part.
type phrase struct {
	Text string
	Code bool   // it was between backticks
	Path string // a page of this web UI that Text links to, or empty
}

// sentenceOf returns an error without the class and the code that the API and the CLI give it for programs.
func sentenceOf(err error) string {
	text := err.Error()
	if rejected, ok := errors.AsType[*model.RejectedError](err); ok {
		text = strings.Replace(text, " ("+string(rejected.Reason)+")", "", 1)
	}
	for _, class := range []error{model.ErrUnauthenticated, model.ErrRejected, model.ErrConflict} {
		text = strings.TrimPrefix(text, class.Error()+": ")
	}
	return text
}

var backticked = regexp.MustCompile("`[^`]+`")

// phrasesOf splits text at its backticks. A command whose output a page also shows links to that page.
// It keeps its words, because it may be part of a job's own error.
func phrasesOf(text string) []phrase {
	var out []phrase
	text = strings.ReplaceAll(text, "on worker worker", "on worker") // as in worker-1
	end := 0
	for _, at := range backticked.FindAllStringIndex(text, -1) {
		code := text[at[0]+1 : at[1]-1]
		out = append(out, phrase{Text: text[end:at[0]]})
		if links := linksOfCommand(code); links != nil {
			out = append(out, links...)
		} else {
			out = append(out, phrase{Text: code, Code: true})
		}
		end = at[1]
	}
	return append(out, phrase{Text: text[end:]})
}

// jobCommand matches the commands that read one job or process. It accepts only full IDs, so that no other text
// can reach a link.
var jobCommand = regexp.MustCompile(`^hearth (logs|why|job show) ((?:app|driver)-\d{14}-\d+(?:/\d+)?)$`)

// linksOfCommand returns a command as a link to the page that shows what it prints, or nil if there is no such page.
func linksOfCommand(command string) []phrase {
	link := func(path string) []phrase { return []phrase{{Text: command, Code: true, Path: path}} }
	lists := map[string]string{
		"hearth status":         "/",
		"hearth job list":       "/jobs",
		"hearth job list --all": "/jobs?state=all",
		"hearth schedule list":  "/schedules",
		"hearth worker list":    "/workers",
		"hearth queue list":     "/queues",
		"hearth secret list":    "/secrets",
	}
	if path, ok := lists[command]; ok {
		return link(path)
	}
	match := jobCommand.FindStringSubmatch(command)
	if match == nil {
		return nil
	}
	if !strings.Contains(match[2], "/") {
		return link(jobPath(match[2]))
	}
	ref, err := model.ParseExecutorRef(match[2])
	if err != nil || match[1] != "logs" {
		return nil
	}
	// Either stream may have the error: a PySpark driver prints its traceback to stdout.
	stream := func(name api.LogStream) phrase {
		return phrase{Text: string(name), Path: LogPath(ref.Job, ref.Executor, string(name))}
	}
	return append(link(jobPath(string(ref.Job))+"#logs"),
		phrase{Text: " ("}, stream(api.LogStdout), phrase{Text: ", "}, stream(api.LogStderr), phrase{Text: ")"})
}

// processName names an executor or a driver's attempt within its application or driver.
func processName(ref model.ExecutorRef) string {
	if model.IsDriver(ref.Job) {
		return fmt.Sprintf("driver attempt %d", ref.Executor)
	}
	return fmt.Sprintf("executor %d", ref.Executor)
}
