// Package sqlterm is the terminal of `hearth sql`: it prints results as a table, CSV or JSON, and reads statements at
// a prompt with a history.
package sqlterm
