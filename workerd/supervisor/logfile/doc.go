// Package logfile writes the output of supervised processes to size-rotated files, and masks their secrets.
//
// Unlike general-purpose log rotators, it never follows symlinks, because the directory may belong
// to an untrusted user. A write error drops output instead of blocking the process.
package logfile
