// Package safetext makes untrusted text safe for terminals, logs, pages and spreadsheets. Unsafe are C0
// and C1 controls, line separators, bidirectional controls and invalid UTF-8. They are replaced with
// visible escapes such as \x1b. Backslashes are kept, so escaping twice changes nothing.
//
// Package model rejects unsafe names and escapes reasons before they are stored. The CLI's tables and
// errors, the daemons' logs and the web UI escape all their output again.
//
// [IsShellWord] and [ShellWord] keep a name from running a command when it is completed or pasted in a shell.
package safetext
