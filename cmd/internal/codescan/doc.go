// Package codescan searches users' code for what would behave differently in a job than on their machine. It matches
// text and runs nothing, so no search is complete. The submit commands decide what to refuse.
package codescan
