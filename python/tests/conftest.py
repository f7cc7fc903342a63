import importlib
import json
import logging
import os
import subprocess
import sys
from types import SimpleNamespace

import pytest

import hearth_spark
from hearth_spark import _cli


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    """Runs hearth dev from the installed wheel, which is not in PATH. It has no Spark, so Spark jobs wait for ever."""
    with pytest.MonkeyPatch.context() as patch:
        for name in list(os.environ):
            if name.startswith(("HEARTH_", "XDG_", "SPARK_", "PYSPARK_", "VIRTUAL_ENV")):
                patch.delenv(name)
        patch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
        patch.setenv("PATH", os.defpath)
        with subprocess.Popen([_cli.binary(), "dev", "--port=0"], stdout=subprocess.PIPE, text=True) as dev:
            try:
                assert any("The cluster is ready" in line for line in dev.stdout)
                yield
            finally:
                dev.terminate()
                dev.communicate()


@pytest.fixture
def shell_job(cluster):
    """Returns a function that runs a shell script as a driver."""

    def start(script, *flags):
        submit = [_cli.binary(), "submit", "--deploy-mode=cluster", "--output=json", *flags]
        return hearth_spark.Job(json.loads(subprocess.check_output([*submit, "--", "sh", "-c", script]))["id"])

    return start


@pytest.fixture
def airflow(monkeypatch):
    base = type("BaseOperator", (), {"log": logging.getLogger()})
    monkeypatch.setitem(sys.modules, "airflow.sdk", SimpleNamespace(BaseOperator=base, Context=dict))
    return importlib.import_module("hearth_spark.airflow")


@pytest.fixture
def script(cluster, tmp_path):
    path = tmp_path / "etl.py"
    path.write_text("pass")
    return path
