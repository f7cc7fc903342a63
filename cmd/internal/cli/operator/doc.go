// Package operator implements the commands that administer a cluster: status, workers, queues, settings, users and
// their logins, secrets, webhooks, installation, and everything below `hearth operator` except simulate.
package operator
