import os
import signal
import sys
import zlib
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock, patch

import pytest

import hearth_spark
from hearth_spark import _cli
from hearth_spark._advice import remedy
from hearth_spark._connect import check_client
from hearth_spark._project import IMPORT_TIME, Project


def test_a_server_that_cannot_start_raises_the_reason(cluster):
    with pytest.raises(hearth_spark.HearthError, match=r"cannot start: .*Spark"):
        hearth_spark.connect(conf={"spark.executorEnv.HEARTH_SPARK_VERSION": "4.1"})


def test_connect_neither_uses_nor_changes_the_saved_properties(cluster):
    _cli.call("spark connect restart", "--spark-version=4.1")
    with pytest.raises(hearth_spark.HearthError, match=r"no worker has Spark 4\.0 or later"):
        hearth_spark.connect(restart=True)
    servers = _cli.call("spark connect list")["servers"]
    assert [s["properties"] for s in servers if s["default"]] == [["spark.executorEnv.HEARTH_SPARK_VERSION=4.1"]]


def test_connect_warns_once_of_a_file_that_it_leaves_out(cluster, tmp_path, caplog):
    write(tmp_path, "A=1", "shop.py", ".env")
    for _ in range(2):
        with pytest.raises(hearth_spark.HearthError, match="Spark"):
            hearth_spark.connect(project=tmp_path)
    assert caplog.text.count("not sending .env") == 1


def test_large_data_must_be_included_or_excluded(cluster, tmp_path):
    write(tmp_path, "1", "sum.py")
    write(tmp_path, "", "orders/large.csv")
    os.truncate(tmp_path / "orders/large.csv", 251 << 20)
    for call in hearth_spark.connect, partial(hearth_spark.submit, tmp_path / "sum.py"):
        with pytest.raises(hearth_spark.HearthError, match=r"(?s)send orders/ \(251.*exclude="):
            call(project=tmp_path)
    with pytest.raises(hearth_spark.HearthError, match=r"(cannot start:|no worker has) .*Spark"):
        hearth_spark.connect(project=tmp_path, exclude="orders")
    hearth_spark.submit(tmp_path / "sum.py", project=tmp_path, exclude=["large.*"]).kill()


def write(directory, text, *names):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.fixture
def shop(cluster, tmp_path):
    return tmp_path / "shop"


def pack(directory, *flags):
    """The command packs the project before the cluster rejects the server."""
    archive = directory.with_suffix(".zip")
    with pytest.raises(hearth_spark.HearthError, match="no worker has Spark"):
        _cli.call("spark connect start", *_cli.flags(project=directory, project_archive=archive), *flags)
    return archive


def test_each_change_that_a_query_could_see_needs_a_new_session(shop):
    write(shop, "1", "a.py", "gone.py", "access.log")
    first = Project(shop, pack(shop))
    write(shop, "1", "a.py")
    assert first.differences(Project(shop, pack(shop))) == []
    (shop / "gone.py").unlink()
    write(shop, "2", "access.log", "new.png", "large.csv")
    second = Project(shop, pack(shop, "--exclude=large.csv"))
    assert first.differences(second) == ["access.log", "gone.py", "new.png"]


def test_a_query_learns_of_edits_and_of_new_files_beside_its_input(shop):
    write(shop, "1", "early.py", "gone.py", "saved.py", "data/jan.csv", "days/d=1/a.csv")
    archive = pack(shop)
    write(shop, "2", "early.py")
    os.utime(shop / "early.py", ns=(0, archive.stat().st_mtime_ns + 1))  # while the server was starting
    project = Project(shop, archive)
    (shop / "gone.py").unlink()
    os.utime(shop / "saved.py", ns=(0, 0))
    write(shop, "2", "data/feb.csv", "days/d=2/a.csv", "plot.png", "__pycache__/early.pyc", "report.ipynb")
    changes = project.changes()
    assert " ".join(sorted(changes)) == "data/feb.csv days/d=2/ days/d=2/a.csv early.py gone.py plot.png saved.py"
    assert changes["saved.py"] == f"1 0 {zlib.crc32(b'1')}"
    assert project.edits(changes) == {"data/feb.csv": True, "days/d=2/a.csv": True, "early.py": True, "gone.py": False}
    assert project.changes() == changes
    project.accept(changes)
    assert project.changes() == {}


def test_old_files_that_are_moved_in_while_the_server_starts_are_edits(shop):
    write(shop, "1", "data/jan.csv")
    archive = pack(shop)
    for name in "data/jan.csv", "data/feb.csv":
        write(shop, "2", name)
        os.utime(shop / name, ns=(0, 1))  # as mv and cp -p leave it
    project = Project(shop, archive)
    assert project.edits(project.changes()) == {"data/jan.csv": True, "data/feb.csv": True}


def test_only_modules_that_python_has_imported_count(monkeypatch, shop):
    write(shop, "1", "rules.py", "gone.py", "run.py", "in.csv", "tests/test_other.py", "tests/rules.py")
    project = Project(shop, pack(shop))
    (shop / "gone.py").unlink()
    write(shop, "1", "new.py")
    monkeypatch.setattr(sys.modules["__main__"], "__file__", str(shop / "run.py"), raising=False)
    for name in "rules", "gone", "new":
        monkeypatch.setitem(sys.modules, name, SimpleNamespace(__file__=str(shop / f"{name}.py")))
    names = "rules.py", "gone.py", "run.py", "in.csv", "tests/test_other.py", "tests/rules.py", "new.py"
    assert project.imported(names) == ["rules.py", "gone.py"]


def test_files_that_were_left_out_are_watched_but_virtual_environments_are_not(shop):
    write(shop, "1", "a.py", "data/old.csv", "secrets/a", "venv/pyvenv.cfg", "venv/lib/a.py")
    project = Project(shop, pack(shop, "--exclude=data"))
    own = sorted(name for name in project.describe() if not name.startswith(".hearth/"))
    assert own == ["a.py", "data/", "data/old.csv", "secrets/", "secrets/**"]
    write(shop, "22", "data/old.csv", "data/new.csv", "secrets/b", "venv/lib/b.py")
    assert sorted(project.changes()) == ["data/new.csv", "data/old.csv"]


def test_a_new_directory_with_too_many_files_is_not_listed(shop):
    write(shop, "1", "a.py")
    project = Project(shop, pack(shop))
    write(shop, "", *(f"many/{i}" for i in range(5_001)))
    assert sorted(project.changes()) == ["many/", "many/**"]
    project.accept(project.changes())
    assert project.changes() == {}


def scanning(shop):
    """Returns a project that has accepted one change, and its scanner's process."""
    write(shop, "1", "a.py")
    project = Project(shop, pack(shop))
    write(shop, "1", "accepted.py")
    project.accept(project.changes())
    assert project.changes() == {}
    return project, project._scanner._process


def test_a_killed_scanner_is_replaced(shop):
    project, process = scanning(shop)
    process.terminate()
    process.wait()
    write(shop, "1", "new.py")
    assert list(project.changes()) == ["new.py"]


def test_a_removed_binary_is_named(shop):
    project, process = scanning(shop)
    process.terminate()
    process.wait()
    removed = patch("hearth_spark._cli.binary", return_value="/nonexistent/hearth")
    with removed, pytest.raises(hearth_spark.HearthError, match="/nonexistent/hearth is gone: install"):
        project.changes()


def test_a_scan_after_ctrl_c_gets_no_outdated_response(shop):
    project, process = scanning(shop)
    with patch.object(process.stdout, "readline", side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
        project.changes()
    assert process.returncode == -signal.SIGKILL
    write(shop, "1", "new.py")
    assert list(project.changes()) == ["new.py"]


def test_a_fork_does_not_disturb_the_scans_of_its_parent(shop):
    project, process = scanning(shop)
    write(shop, "1", "new.py")
    if (child := os.fork()) == 0:
        try:
            project.accept(project.changes())
            os._exit(len(project.changes()))
        finally:
            os._exit(1)
    assert os.waitpid(child, 0) == (child, 0)
    assert list(project.changes()) == ["new.py"]
    assert process.poll() is None


def test_the_scanner_ends_with_its_project(shop):
    project, process = scanning(shop)
    del project
    assert process.returncode == -signal.SIGKILL


def test_download_needs_a_session():
    with pytest.raises(hearth_spark.HearthError, match=r"call connect\(\) first"):
        hearth_spark.download("out")


def test_an_error_about_an_absolute_path_advises_the_relative_one(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for error in (
        "Path does not exist: file:%s/data/t. SQLSTATE: 42K03",
        "Mkdirs failed to create file:%s/data/t/_temporary/0 (exists=false)",
        "cannot write to %s/data/t, which this executor does not share",
    ):
        assert remedy(error % tmp_path, tmp_path).endswith('use the relative path "data/t"')
    assert remedy(f'File "{tmp_path}/rules.py", line 1\nZeroDivisionError', tmp_path) == ""


def test_an_error_about_something_local_gets_its_remedy(monkeypatch, tmp_path):
    (tmp_path / "helpers.py").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    module, file = "ModuleNotFoundError: No module named '%s'", "Path does not exist: file:/work/1/%s. SQLSTATE: 42K03"
    assert 'connect(project=".")' in remedy(module % "helpers", None)
    assert "requirements=" in remedy(module % "pytest", tmp_path)
    assert "include=" in remedy(file % "helpers.py", tmp_path)
    in_udf = "FileNotFoundError: [Errno 2] No such file or directory: 'helpers.py'"
    assert f'top of the project: "{tmp_path.name}/helpers.py"' in remedy(in_udf, tmp_path.parent)
    assert remedy(module % "nowhere", None) == remedy(file % "nowhere", None) == ""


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
    monkeypatch.setattr("hearth_spark._connect._open", Mock())
    files = {"shop/edited.py": 1, "shop/unchanged.py": -1, "shop/.venv/site-packages/library.py": 1, "other.py": 1}
    for name, seconds_after_import in files.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        os.utime(path, (0, IMPORT_TIME + seconds_after_import))
        monkeypatch.setitem(sys.modules, "shop." + path.stem, SimpleNamespace(__file__=str(path)))
    with pytest.warns(UserWarning, match=r"you have edited shop\.edited\. .*Restart the kernel"):
        hearth_spark.connect(project=tmp_path / "shop")

    monkeypatch.setitem(sys.modules, "IPython.extensions.autoreload", Mock())
    hearth_spark.connect(project=tmp_path / "shop")
    assert not recwarn
