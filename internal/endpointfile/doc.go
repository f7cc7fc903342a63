// Package endpointfile defines the files listening.json and ready.json, in which a daemon publishes its ID and its
// addresses. The installer, the demo and tests read them to learn that a daemon has started, and on which ports.
package endpointfile
