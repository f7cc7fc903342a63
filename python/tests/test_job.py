import pickle
import re
import select
import subprocess
import sys
from unittest.mock import Mock

import pytest

import hearth_spark
from hearth_spark import _cli


@pytest.fixture
def children(monkeypatch):
    started = []

    class Recorded(subprocess.Popen):
        def __enter__(self):
            started.append(self)
            return self

    monkeypatch.setattr(subprocess, "Popen", Recorded)
    return started


def test_submit_passes_its_arguments_and_shows_warnings(script, caplog):
    job = hearth_spark.submit(
        script, ["--wait", "a b", 3], name="-etl", env={"A": "1,2"}, conf={"spark.a": True}, flags=["--num-executors=2"]
    )
    assert [record.levelname for record in caplog.records if "--num-executors" in record.message] == ["WARNING"]
    submission = _cli.call("job show", "--submission", job.id)
    assert submission["command"][-3:] == ["--wait", "a b", "3"]
    assert submission["spark_properties"]["spark.a"] == "true"
    assert "A=1,2" in submission["env"]
    assert hearth_spark.get_job("-etl") == job
    assert job.state() == "WAITING"
    assert re.fullmatch(r"http://\w+\.localhost:\d+/jobs/" + job.id, job.url())
    job.kill()


def test_submit_names_the_accelerators(script):
    with pytest.raises(hearth_spark.HearthError, match="must be comet or none"):
        hearth_spark.submit(script, accelerator="other")


def test_no_value_is_on_a_command_line(script, children):
    value = "hunter2\n\N{SNOWMAN}"
    job = hearth_spark.submit(script, [value], env={"A": value}, conf={"spark.a": value}, flags=["-eB=" + value])
    assert "hunter2" not in repr([child.args for child in children])
    assert "A=" + value in _cli.call("job show", "--submission", job.id)["env"]
    job.kill()
    with pytest.raises(hearth_spark.HearthError, match="NUL"):
        hearth_spark.submit(script, env={"A": "1\0--replace"})


def test_env_file_is_encrypted_and_env_overrides_it(script, tmp_path):
    (tmp_path / "vars").write_text("A=hunter2\nB=2\n")
    job = hearth_spark.submit(script, env={"B": 3}, env_file=tmp_path / "vars")
    assert {"A=*********(redacted)", "B=3"} <= set(_cli.call("job show", "--submission", job.id)["env"])
    job.kill()


def test_none_sets_nothing_and_an_empty_value_clears(script, monkeypatch):
    call = Mock(wraps=_cli.call)
    monkeypatch.setattr(_cli, "call", call)
    conf = {"spark.a": None, "spark.jars": [], "spark.b": ["x", "y"]}
    job = hearth_spark.submit(script, packages=[], secrets={}, env={"A": None, "B": ""}, conf=conf)
    want = ("--packages=", "--env=B=", "--conf=spark.jars=", "--conf=spark.b=x,y", "--unset-env=A", "--secret=")
    assert call.call_args.args[2:-2] == want
    job.kill()
    with pytest.raises(TypeError, match="None"):
        hearth_spark.submit(script, [None])


def test_none_accepts_the_fallback_of_a_variable(tmp_path, monkeypatch):
    script = tmp_path / "target.py"
    script.write_text('import os\nprint(os.environ.get("TARGET", "production"))\n')
    monkeypatch.setenv("TARGET", "staging")
    with pytest.raises(hearth_spark.HearthError, match=re.escape('env={"TARGET": None}')):
        hearth_spark.submit(script)
    job = hearth_spark.submit(script, env={"TARGET": None})
    assert "TARGET" not in str(_cli.call("job show", "--submission", job.id)["env"])
    job.kill()


def test_errors_name_the_problem(script):
    with pytest.raises(hearth_spark.HearthError, match="name that you gave for PASSWORD"):
        hearth_spark.submit(script, secrets={"PASSWORD": "no-such-secret"})
    with pytest.raises(hearth_spark.HearthError, match=r"(?s)missing\.py.*missing\.jar") as raised:
        hearth_spark.submit("missing.py", flags=["--jars=missing.jar"])
    assert raised.value.code == "invalid"
    with pytest.raises(TypeError, match="lists"):
        hearth_spark.submit(script, "2026-12-31")
    with pytest.raises(hearth_spark.JobNotFoundError, match="nightly"):
        hearth_spark.get_job("nightly")
    with pytest.raises(hearth_spark.JobNotFoundError, match="nightly"):
        list(hearth_spark.Job("nightly").logs())


def test_logs_have_both_streams(shell_job):
    job = shell_job(r"printf 'out\377\n'; echo err >&2")
    job.wait()
    assert {"out\N{REPLACEMENT CHARACTER}", "err"} <= set(job.logs())


def test_logs_never_splice_lines(shell_job, tmp_path):
    seen = tmp_path / "seen"
    job = shell_job(
        f"echo first; printf %0100000d 0; echo err >&2; until [ -e {seen} ]; do sleep 0.05; done;"
        "echo more >&2; printf end"
    )
    lines = set()
    for line in job.logs(follow=True):
        lines.add(line)
        if line.endswith("err"):
            seen.touch()
    want = {"first", "err", "more", "0" * 100000 + "end"}
    assert want <= lines
    assert want <= set(job.logs())


@pytest.mark.parametrize("code", [1, 124, 125])
def test_wait_does_not_mistake_the_exit_code_of_a_job_for_its_own(shell_job, code):
    job = shell_job(f"exit {code}")
    with pytest.raises(hearth_spark.JobFailedError, match=f"FAILED: .*{code}") as raised:
        job.wait()
    error = pickle.loads(pickle.dumps(raised.value))
    assert (error.job, error.exit_code) == (job, code)


@pytest.mark.parametrize(
    ("setup", "want"),
    [
        ("pass", "hearth: waiting\n"),
        ("logging.basicConfig()", "INFO:hearth_spark:waiting\n"),
        ("logging.getLogger('hearth_spark').setLevel('WARNING')", ""),
    ],
)
def test_progress_is_printed_once_unless_it_is_turned_off(setup, want):
    script = f"import logging; {setup}; from hearth_spark._log import log; log.info('waiting')"
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stderr == want


def test_giving_up_leaves_the_job_and_no_child(shell_job, children):
    job = shell_job("echo started; exec sleep 600")
    assert "started" in job.logs(follow=True)
    with pytest.raises(TimeoutError, match=job.id):
        job.wait(timeout=1)
    with pytest.raises(TimeoutError):
        job.wait(timeout="1 sec")
    with pytest.raises(KeyboardInterrupt), _cli.started("wait", [job.id], subprocess.PIPE, subprocess.PIPE):
        raise KeyboardInterrupt
    assert all(child.returncode is not None for child in children)
    assert job.state() == "RUNNING"

    job.kill()
    job.kill()
    with pytest.raises(hearth_spark.JobFailedError, match="KILLED"):
        job.wait()


def test_a_killed_python_leaves_no_child(shell_job):
    job = shell_job("exec sleep 600")
    script = f"""
import os, signal
from hearth_spark import _cli
with _cli.started("logs", ["--follow", "{job.id}"], stdout=1, stderr=2):
    os.kill(os.getpid(), signal.SIGKILL)
"""
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE) as python:
        # The job prints nothing, so the pipe becomes readable only when the command has exited.
        assert select.select([python.stdout], [], [], 30)[0]
    assert python.returncode < 0
    assert job.state() in ("WAITING", "RUNNING")
    job.kill()


def test_download_fetches_what_wait_has_named(shell_job, tmp_path, monkeypatch, caplog):
    monkeypatch.chdir(tmp_path)
    job = shell_job("echo 1 >model; echo 2 >other")
    job.wait()
    assert "left 2 files: model, other" in caplog.text
    assert [file.read_text() for file in job.download("model").iterdir()] == ["1\n"]
    (tmp_path / "model").write_text("mine")
    with pytest.raises(hearth_spark.HearthError, match="different local file"):
        job.download(out=".")
    assert (job.download(out=tmp_path, force=True) / "model").read_text() == "1\n"
