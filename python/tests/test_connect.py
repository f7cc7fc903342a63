import os
import sys
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

import hearth_spark
from hearth_spark import _cli
from hearth_spark._connect import IMPORT_TIME, check_client


def test_a_server_that_cannot_start_raises_the_reason(cluster):
    with pytest.raises(hearth_spark.HearthError, match=r"cannot start: .*Spark"):
        hearth_spark.connect(conf={"spark.executorEnv.HEARTH_SPARK_VERSION": "4.1"})


def test_an_empty_conf_removes_only_the_saved_conf(cluster, monkeypatch):
    _cli.call("spark connect start", "--spark-version=4.1", "--conf=spark.a=1", "--queue=default")
    start = Mock()  # without a version, a cluster that has no Spark refuses the server
    monkeypatch.setattr("hearth_spark._connect._start_server", start)
    monkeypatch.setattr("hearth_spark._connect._open", Mock())
    hearth_spark.connect(conf={})
    assert start.call_args_list[0].args[2] == ["--unset=spark.a", "--unset=spark.executorEnv.HEARTH_SPARK_VERSION"]


def test_a_missing_client_gets_the_pip_command():
    with pytest.raises(hearth_spark.HearthError, match=r"uv pip install --python .* 'pyspark-client==4\.1\.\*'"):
        check_client("4.1")


def test_a_full_pyspark_of_another_series_is_not_overwritten_with_the_client(monkeypatch, tmp_path):
    (tmp_path / "pyspark-4.10.0.dist-info").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "pyspark", SimpleNamespace(__version__="4.10.0"))
    with pytest.raises(hearth_spark.HearthError, match=r"(?s)has PySpark 4\.10\.0.*'pyspark\[connect\]==4\.1\.\*'"):
        check_client("4.1")


def test_an_edit_of_an_imported_module_gets_a_warning(cluster, monkeypatch, tmp_path, recwarn):
    monkeypatch.setattr("hearth_spark._connect._start_server", Mock())
    monkeypatch.setattr("hearth_spark._connect._open", Mock())
    files = {"shop/edited.py": 1, "shop/unchanged.py": -1, "shop/.venv/site-packages/library.py": 1, "other.py": 1}
    for name, seconds_after_import in files.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        os.utime(path, (0, IMPORT_TIME + seconds_after_import))
        monkeypatch.setitem(sys.modules, "shop." + path.stem, SimpleNamespace(__file__=str(path)))
    with pytest.warns(UserWarning, match=r"you have edited shop\.edited\. .*Restart the kernel"):
        hearth_spark.connect(requirements=tmp_path / "shop")

    monkeypatch.setitem(sys.modules, "IPython.extensions.autoreload", Mock())
    hearth_spark.connect(requirements=tmp_path / "shop")
    assert not recwarn
