// Package recovery holds the disaster recovery tools that work without a running cluster: inspecting
// a snapshot file, and turning the last surviving master into a new quorum. See ADR 0022.
package recovery
