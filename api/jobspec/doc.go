// Package jobspec turns a request to run a command into a job's spec. It has the defaults and the rules of both
// `hearth submit` and POST /v1/jobs. Package spark/submit does the same for a Spark application.
package jobspec
