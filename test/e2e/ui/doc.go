// Package ui tests the web UI and the metrics.
package ui
