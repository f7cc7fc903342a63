package web

import (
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

var backticked = regexp.MustCompile("`[^`]+`")

// phrasesOf splits text at its backticks. A link replaces each command whose output a page also shows.
func phrasesOf(text string) []phrase {
	var out []phrase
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

// linksOfCommand returns links to the pages that show what a command prints, or nil if there is no such page.
func linksOfCommand(command string) []phrase {
	lists := map[string]phrase{
		"hearth status":         {Text: "the Overview page", Path: "/"},
		"hearth job list":       {Text: "the Jobs page", Path: "/jobs"},
		"hearth job list --all": {Text: "the Jobs page", Path: "/jobs?state=all"},
		"hearth schedule list":  {Text: "the Schedules page", Path: "/schedules"},
		"hearth worker list":    {Text: "the Workers page", Path: "/workers"},
		"hearth queue list":     {Text: "the Queues page", Path: "/queues"},
		"hearth secret list":    {Text: "the Secrets page", Path: "/secrets"},
	}
	if link, ok := lists[command]; ok {
		return []phrase{link}
	}
	match := jobCommand.FindStringSubmatch(command)
	if match == nil {
		return nil
	}
	if !strings.Contains(match[2], "/") {
		return []phrase{{Text: "the page of " + match[2], Path: jobPath(match[2])}}
	}
	ref, err := model.ParseExecutorRef(match[2])
	if err != nil || match[1] != "logs" {
		return nil
	}
	// Either stream may have the error: a PySpark driver prints its traceback to stdout.
	stream := func(name api.LogStream) phrase {
		return phrase{Text: string(name), Path: LogPath(ref.Job, ref.Executor, string(name))}
	}
	return []phrase{
		{Text: "the job's logs", Path: jobPath(string(ref.Job)) + "#logs"},
		{Text: ", or the "},
		stream(api.LogStdout),
		{Text: " and "},
		stream(api.LogStderr),
		{Text: " of " + processName(ref)},
	}
}

// processName names an executor or a driver's attempt within its application or driver.
func processName(ref model.ExecutorRef) string {
	if model.IsDriver(ref.Job) {
		return fmt.Sprintf("driver attempt %d", ref.Executor)
	}
	return fmt.Sprintf("executor %d", ref.Executor)
}
