// Package schedule implements `hearth schedule`, which lists, pauses, runs and deletes schedules. Package submit
// creates them, for --schedule and --after.
package schedule
