package model

import (
	"fmt"
	"strconv"
	"strings"
)

// MaxFetchMs limits how long artifact download progress can extend a driver's launch deadline.
const MaxFetchMs = 60 * 60 * 1000

// DriverRefName returns the certificate name of an attempt, such as "driver-20261130061500-0003.2".
func DriverRefName(ref ExecutorRef) string {
	return string(ref.Job) + "." + strconv.Itoa(int(ref.Executor))
}

// ParseDriverRefName is the inverse of DriverRefName.
func ParseDriverRefName(name string) (ExecutorRef, error) {
	id, number, _ := strings.Cut(name, ".")
	attempt, err := strconv.Atoi(number)
	ref := JobID(id).Ref(attempt)
	if err != nil || !ValidDriverID(ref.Job) || attempt < 1 || DriverRefName(ref) != name {
		return ExecutorRef{}, fmt.Errorf("%q: want a driver attempt name, driver-YYYYMMDDhhmmss-N.ATTEMPT", name)
	}
	return ref, nil
}

// Ref returns the ID of a driver's latest attempt.
func (j *Job) Ref() ExecutorRef { return j.ID.Ref(j.Attempt) }

// Queued reports whether the job is a driver that waits for its first attempt, or for its next.
func (j *Job) Queued() bool { return j.IsDriver() && j.State == JobWaiting }

// IsUserServer reports whether the job is a driver that Hearth runs for its owner, as a Spark Connect or History
// Server.
func (j *Job) IsUserServer() bool { return j.Connect || j.HistoryOf != "" }
