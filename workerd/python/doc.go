// Package python gives a process its Python environment (ADR 0033).
//
// A lock is the list of exact package versions that all processes of a job install. The leader
// keeps the first one that a worker proposes.
//
//   - builder.go is the entry point, and env.go applies its result to a process.
//   - requirements.go resolves a job's requirements to a lock, and finds or builds their environment.
//   - supplement.go adds the packages that PySpark needs to a host's Python, for work without requirements.
//   - failures.go records which of those packages could not be installed, and tries them again.
//   - build.go runs one command under the account, sandbox and limits of the launch.
//   - cache.go keeps the environments on disk, and evicts unused ones beyond worker.python_cache. That
//     setting is in config/python.go, and the cleaner in package diskspace calls Cache.Prune.
//   - expiring_map.go is an in-memory map for supplement.go. It removes no environments.
//   - trust.go finds a uv, and checks that no job can replace it or its wheels.
//   - The sub-package uv writes the commands and interprets their output.
package python
