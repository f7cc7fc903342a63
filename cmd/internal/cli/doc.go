// Package cli assembles the hearth command tree and runs it. Each subpackage implements the commands of one subject:
//
//   - submit: submit, rerun, run and project
//   - spark: spark submit, connect and properties, and sql
//   - job: job, why, wait, kill and usage
//   - logs, schedule, secret and operator: the command of that name
//   - login: login, logout, and cluster login, list, use and current
//   - user: user, group and operator token
//   - cluster: status, cluster, queue, settings, webhook, and worker list, drain and undrain
//   - daemon: master, worker, cluster install and operator recover
//   - dev: dev and demo
//
// They all share cmdutil, and those about jobs also share jobwatch. Only Linux has daemon and dev; see host.go.
//
// Commands use only the streams and environment they are given and return errors instead of
// exiting, so tests can run them in-process. Main maps errors to exit codes.
package cli
