// Package app implements the commands that submit, inspect and kill jobs.
package app
