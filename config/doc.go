// Package config loads and validates the configuration of masters, workers and clients.
//
// In increasing precedence, values come from the defaults, an HCL file, HEARTH_CONFIG_* environment
// variables and flags. Unknown keys are errors. All problems are reported together, each with its
// source, key and value. The table in keys.go defines every key and generates
// docs/reference/configuration.md.
//
// The package opens no listeners, resolves no names and reads no certificates. The scheduler's
// settings are not configuration: a cluster keeps them in its replicated state (see model.Settings).
package config
