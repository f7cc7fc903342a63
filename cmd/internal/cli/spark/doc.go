// Package spark implements `hearth spark`: submit, connect and properties. It reads the command line and the
// configuration of spark-submit, and leaves the upload and the wait to package submit.
package spark
