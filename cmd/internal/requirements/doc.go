// Package requirements turns a requirements file, a Python project or a script on the user's machine into the
// environment that workers build (ADR 0033). Local packages become wheels to upload, and everything else becomes
// lines in pip's format.
//
//   - reader.go is the entry point.
//   - file.go reads pip's format, and local.go the lines of it that name a path.
//   - project.go reads pyproject.toml, lock.go the locks of uv and Poetry, and script.go inline metadata (PEP 723).
//   - indexes.go passes on the indexes of this machine, which settings.go reads as uv and pip do.
//   - wheel.go builds and inspects wheels, for which uv.go runs uv. contents.go keeps private files out of them.
package requirements
