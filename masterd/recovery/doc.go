// Package recovery turns the last surviving master into a new quorum, without a running cluster. See ADR 0022.
package recovery
