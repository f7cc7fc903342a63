// Package logsearch is the search of `hearth logs --grep` and of the web UI. [List] and [Prefer] choose the
// processes of a job, and a [Matcher] finds the lines in each log. The callers read the logs, within their own limits.
package logsearch
