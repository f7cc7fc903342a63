"""Runs lint.py in a small repository that has the real settings. Run it with make lint-selftest."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
CORE = "spark/jvm/core/src/main/java"
UNTYPED = '"""A module."""\n\n\ndef _double(x):\n    return 2 * x\n'
UNQUOTED = "#!/bin/sh\nrm $1\n"
OLD = {
    "old.py": "import os\ndef f(x): return x\n",
    "old.sh": UNQUOTED,
    f"{CORE}/Old.java": "class Old { java.util.List raw; }\n",
}


def write(repo, files):
    for name, text in files.items():
        (repo / name).parent.mkdir(parents=True, exist_ok=True)
        (repo / name).write_text(text)


def commit(repo):
    subprocess.run(["git", "add", "--all"], cwd=repo, check=True)
    settings = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"]
    subprocess.run(["git", *settings, "commit", "--quiet", "--message", "test"], cwd=repo, check=True)


def lint(repo):
    command = [sys.executable, repo / "tools/lint/lint.py"]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


@pytest.fixture
def repo(tmp_path):
    patterns = [".gitignore", "ruff.toml", "python/pyproject.toml", "spark/jvm/**/pom.xml", "tools/python/*"]
    patterns += ["tools/lint/*.py", "tools/install-conda.sh", "tools/install-ecj.sh", "tools/install-python.sh"]
    for path in (path for pattern in patterns for path in ROOT.glob(pattern)):
        copy = tmp_path / path.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)
    (tmp_path / ".cache").mkdir()
    (tmp_path / ".cache/tools").symlink_to(ROOT / ".cache/tools")
    write(tmp_path, {"python/hatch_build.py": '"""A hook."""\n', "python/src/package.py": '"""A package."""\n'})
    write(tmp_path, {**OLD, "tools/lint/exempt.txt": "\n".join(OLD)})
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    commit(tmp_path)
    return tmp_path


def test_accepts_new_files_that_use_exempt_ones(repo):
    files = {
        "new.py": '"""A script."""\n\nimport old\n\nold.f(1)\n',
        "test/e2e/testdata/untyped.py": UNTYPED,
        f"{CORE}/New.java": "class New extends Old { org.apache.spark.SparkConf conf; }\n",
    }
    write(repo, files)
    result = lint(repo)
    assert result.returncode == 0, result.stdout


def test_reports_every_bad_file(repo):
    bad = {
        "test/e2e/testdata/unused.py": ("import os\n", "F401"),
        "python/tests/test_format.py": ("x=1\n", "+x = 1"),
        "workerd/untyped.py": (UNTYPED, "no-untyped-def"),
        "python/src/typed.py": ('"""A module."""\n\nx: int = ""\n', "[assignment]"),
        "tools/python-script": ("#!/usr/bin/env python3\n" + UNTYPED, "python-script:5: error"),
        "deploy/a script.sh": (UNQUOTED, "SC2086"),
        "tools/shell-script": ("#!/usr/bin/env bash\ncd /tmp\n", "SC2164"),
        f"{CORE}/Raw.java": ("class Raw { java.util.Set raw; }\n", "Set is a raw type"),
        "spark/jvm/connect/src/test/java/ATest.java": (
            "class ATest { @org.junit.jupiter.api.Test void test() { int unused; } }\n",
            "local variable unused is not used",
        ),
        "test/e2e/testdata/Job.java": ("import org.apache.spark.SparkConf;\nclass Job {}\n", "is never used"),
    }
    write(repo, {name: text for name, (text, _) in bad.items()})
    result = lint(repo)
    assert result.returncode == 1
    assert "failed: ruff, mypy, shellcheck, java " in result.stdout
    for name, (_, finding) in bad.items():
        assert Path(name).name in result.stdout
        assert finding in result.stdout


def test_exemptions_only_shrink(repo):
    write(repo, {"new.sh": UNQUOTED, "tools/lint/exempt.txt": "\n".join([*OLD, "new.sh"])})
    (repo / "old.sh").unlink()
    commit(repo)
    result = lint(repo)
    assert result.returncode == 1
    assert "new.sh was added" in result.stdout
    assert "old.sh does not exist" in result.stdout
