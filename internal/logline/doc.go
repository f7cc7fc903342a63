// Package logline escapes and truncates log lines. It sits between go-hclog, which writes one line per
// call, and the log output. A truncated line is marked as such, and a JSON line remains valid JSON.
// Repeats thins out the status messages of commands that wait.
package logline
