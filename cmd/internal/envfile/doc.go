// Package envfile reads the file of --env-file, so that a job gets the values that python-dotenv gives on a laptop.
//
// Docker Compose's library parses the statements. Unlike python-dotenv, that library takes the $w in pa$word for a
// variable, and its errors quote values. So this package hides every $ from it, and words the errors itself.
package envfile
