package diagnose

import "regexp"

const withheldSuffix = "; the output of a process with secrets is not quoted"

// withheld matches the result of Finding.Withheld, and captures the process.
var withheld = regexp.MustCompile(`(?:\b[A-Z]\w+; )?see ` + "`hearth logs ([\\w-]+/\\d+)`" + withheldSuffix)

// Withheld returns the text that stands for f.Quote if the process has secrets. process has the form JOB/NUMBER.
func (f Finding) Withheld(process string) string {
	text := "see `hearth logs " + process + "`" + withheldSuffix
	if exception := f.builtinException(); f.Cause == "" && exception != "" {
		return exception + "; " + text
	}
	return text
}

// RestoreQuotes replaces each result of Finding.Withheld in text with the quote of that process. It keeps those for
// which quoteOf returns "".
func RestoreQuotes(text string, quoteOf func(process string) string) string {
	return withheld.ReplaceAllStringFunc(text, func(match string) string {
		if quote := quoteOf(withheld.FindStringSubmatch(match)[1]); quote != "" {
			return quote
		}
		return match
	})
}
