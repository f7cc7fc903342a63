// Package python gives a process its Python environment (ADR 0033).
//
//   - requirements.go resolves a workload's requirements to a lock, and finds or builds their environment.
//   - supplement.go adds the packages that PySpark needs to a host's Python, for work without requirements.
//   - build.go runs one command under the account, sandbox and limits of the launch.
//   - cache.go keeps the environments on disk, and evicts unused ones beyond worker.python_cache.
//   - trust.go finds a uv, and checks that no job can replace it or its wheels.
//   - The sub-package uv writes the commands and interprets their output.
package python
