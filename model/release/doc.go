// Package release finds the Spark releases that match a driver or a submission, from the labels that
// workers advertise. A release is a full version such as "3.5.10", and its series is "3.5".
package release
