import os
import shutil
import subprocess
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

import hearth_spark
from hearth_spark import _cli


def hearth(*args):
    subprocess.run([_cli.binary(), *args], check=True)


@pytest.fixture
def login_file(cluster, tmp_path, monkeypatch, request):
    """Gives the test a home in which the login "work" is current, and the cluster dev is down."""
    for command, file in [("add", "first"), ("renew", "second")]:
        hearth("user", command, request.node.name[:30].strip("_"), "--out", tmp_path / file)
    shutil.copytree(Path.home() / ".config/hearth/clusters", tmp_path / ".config/hearth/clusters")
    monkeypatch.setenv("HOME", str(tmp_path))
    hearth("login", "--cluster=work", tmp_path / "first")
    return tmp_path / "second"


def test_a_program_outlasts_a_switch_and_a_renewal(login_file, script):
    job = hearth_spark.submit(script)
    hearth("cluster", "use", "dev")
    hearth("login", login_file)
    assert hearth_spark.get_job("etl.py") == job
    hearth_spark.submit(script).kill()
    job.kill()

    hearth("logout", "--cluster=work")
    with pytest.raises(hearth_spark.HearthError, match="no login to a cluster named work"):
        hearth_spark.submit(script)


@patch.dict(os.environ)
def test_connect_moves_the_program_but_not_its_jobs(login_file, script):
    job = hearth_spark.submit(script)
    with pytest.raises(hearth_spark.HearthError, match="dev is not running"):
        hearth_spark.connect(cluster="dev")
    with pytest.raises(hearth_spark.HearthError, match="dev is not running"):
        hearth_spark.submit(script)
    assert "dev is not running" in subprocess.run([_cli.binary(), "status"], capture_output=True, text=True).stderr
    job.kill()
    with pytest.raises(hearth_spark.HearthError, match="before it was launched"):
        list(job.logs())


def test_a_name_overrides_the_variables_for_one_job(login_file, script, airflow, monkeypatch):
    monkeypatch.setenv("HEARTH_CLUSTER", "dev")
    monkeypatch.setenv("HEARTH_TOKEN_FILE", "/nonexistent")
    operator = airflow.HearthSparkOperator(application=script, cluster="work")
    instance = Mock(dag_id="shop", task_id="etl", try_number=2, max_tries=1)
    job = operator._submit(instance)
    assert operator._attach(instance) == job
    operator.on_kill()
    with pytest.raises(hearth_spark.JobFailedError, match="KILLED"):
        operator.execute({"ti": instance})
    with pytest.raises(hearth_spark.HearthError, match="dev is not running"):
        hearth_spark.get_job(job.id)
    with pytest.raises(TypeError, match="cluster=NAME"):
        hearth_spark.submit(script, flags=["--cluster=work"])
