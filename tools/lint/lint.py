"""Checks the repository's Python, shell and Java files, except those in exempt.txt.

Run it with make lint-languages, which installs ruff, mypy and Spark.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import java_warnings

SHELLCHECK_VERSION = "0.11.0"
EXEMPT = Path("tools/lint/exempt.txt")
LANGUAGES = {".py": "python", ".pyi": "python", ".sh": "shell", ".bash": "shell", ".java": "java"}
# ruff.toml lists the same paths.
PYTHON_TEST = re.compile(r"^test/|(^|/)(tests/|testdata/|test_[^/]*\.py$|conftest\.py$)")


def output(*command: str) -> str:
    """Returns the output of a command, and exits if the command fails."""
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        sys.exit(f"{' '.join(command)} failed")
    return result.stdout


def passes(*command: str | Path, cwd: str = ".") -> bool:
    """Runs a checker, which prints its own findings."""
    return subprocess.run(command, cwd=cwd).returncode == 0


def language(path: Path) -> str | None:
    """Returns the language of a file, from its suffix or else from its #! line."""
    if path.suffix in LANGUAGES:
        return LANGUAGES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(200)
    if re.match(rb"#!.*\b(ba|da|k)?sh\b", first_line):
        return "shell"
    return "python" if re.match(rb"#!.*\bpython", first_line) else None


def entries(text: str) -> set[Path]:
    """Returns the paths in a version of the list of exemptions."""
    return {Path(line) for line in text.splitlines() if line and not line.startswith("#")}


def check_exemptions(exempt: set[Path], files: set[Path]) -> bool:
    """Checks that each exempt file exists, and is in every committed version of the list."""
    problems = {path: "does not exist" for path in exempt - files}
    for commit in output("git", "log", "--format=%H", "--diff-filter=AM", "--", str(EXEMPT)).split():
        for path in exempt - entries(output("git", "show", f"{commit}:{EXEMPT}")):
            problems[path] = "was added, but the list may only shrink"
    for path, problem in sorted(problems.items()):
        print(f"{EXEMPT}: {path} {problem}: remove its line", flush=True)
    return not problems


def check_ruff(files: list[Path]) -> bool:
    """Checks the style and the format of Python files."""
    return all([passes("ruff", "check", "--quiet", *files), passes("ruff", "format", "--quiet", "--diff", *files)])


def check_mypy(files: list[Path]) -> bool:
    """Checks the types of the package in python/, and of each other source file."""
    results = [passes("mypy", "--no-error-summary", cwd="python")]
    for path in files:
        in_package = path.parts[:2] == ("python", "src") or path == Path("python/hatch_build.py")
        if in_package or PYTHON_TEST.search(path.as_posix()):
            continue
        # One run for each script, because scripts in different directories may have the same module name. A script
        # may use exempt modules, which have no annotations, and libraries that are not installed here.
        options = ["--strict", "--follow-imports=silent", "--ignore-missing-imports", "--allow-untyped-calls"]
        options += ["--allow-subclassing-any", "--allow-untyped-decorators", "--no-error-summary"]
        results.append(passes("mypy", "--config-file=", "--cache-dir=.cache/mypy-scripts", *options, path))
    return all(results)


def check_shell(files: list[Path]) -> bool:
    """Checks shell scripts."""
    installation = Path(output("tools/install-conda.sh", "shellcheck", SHELLCHECK_VERSION).strip())
    return passes(installation / "bin/shellcheck", "--external-sources", "--source-path=SCRIPTDIR", *files)


def main() -> None:
    """Runs every check, also after one has failed, so that one run reports everything."""
    os.chdir(Path(__file__).resolve().parents[2])
    listed = map(Path, output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"))
    files = {path for path in listed if path.is_file()}
    exempt = entries(EXEMPT.read_text())
    languages = {path: language(path) for path in sorted(files - exempt)}

    failed = [] if check_exemptions(exempt, files) else ["exemptions"]
    for name, checked_language, check in [
        ("ruff", "python", check_ruff),
        ("mypy", "python", check_mypy),
        ("shellcheck", "shell", check_shell),
        ("java", "java", java_warnings.check),
    ]:
        selected = [path for path in languages if languages[path] == checked_language]
        if selected and not check(selected):
            failed.append(name)
    if failed:
        sys.exit(f"failed: {', '.join(failed)} (see CONTRIBUTING.md)")


if __name__ == "__main__":
    main()
