import sys
from types import SimpleNamespace

import pytest

import hearth_spark
from hearth_spark._connect import check_client


def test_a_server_that_cannot_start_raises_the_reason(cluster):
    with pytest.raises(hearth_spark.HearthError, match=r"cannot start: .*Spark"):
        hearth_spark.connect(conf={"spark.executorEnv.HEARTH_SPARK_VERSION": "4.1"})


def test_a_missing_client_gets_the_pip_command():
    with pytest.raises(hearth_spark.HearthError, match=r"uv pip install --python .* 'pyspark-client==4\.1\.\*'"):
        check_client("4.1")


def test_a_full_pyspark_of_another_series_is_not_overwritten_with_the_client(monkeypatch, tmp_path):
    (tmp_path / "pyspark-4.10.0.dist-info").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "pyspark", SimpleNamespace(__version__="4.10.0"))
    with pytest.raises(hearth_spark.HearthError, match=r"(?s)has PySpark 4\.10\.0.*'pyspark\[connect\]==4\.1\.\*'"):
        check_client("4.1")
