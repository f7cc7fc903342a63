// Package submit implements the commands that start a job: submit, rerun and run. It also has `hearth project`, which
// shows the files that a submission would send.
//
// WorkFlags holds the flags and the steps that the packages spark and schedule share with these commands.
package submit
