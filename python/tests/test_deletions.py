import os
import shutil
import subprocess
import sys
from types import SimpleNamespace

import pytest

from hearth_spark._deletions import Deletions


@pytest.fixture
def run_cell(monkeypatch, tmp_path):
    shell = SimpleNamespace(history_manager=SimpleNamespace(input_hist_raw=[""]), parent_header={})
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: shell))
    monkeypatch.chdir(tmp_path)

    def run(code, cell_id=None):
        shell.history_manager.input_hist_raw.append(code)
        shell.parent_header = {"metadata": {"cellId": cell_id}}

    return run


@pytest.mark.parametrize(
    ("code", "cell_id", "want"),
    [
        ("write()", None, ["out"]),
        ("write(edited)", "first", ["out"]),
        ("!rm -rf out", "second", ["out"]),
        ("x = 1\n%rm -r out/*", "second", ["out"]),
        ("append()", "second", []),
        ("perform out", "second", []),
    ],
)
def test_cells(run_cell, tmp_path, code, cell_id, want):
    deletions = Deletions()
    run_cell("write()", "first")
    deletions.watch([tmp_path / "out"])
    assert deletions.in_project(tmp_path) == []
    run_cell(code, cell_id)
    assert deletions.in_project(tmp_path) == want
    deletions.forget(tmp_path, want)
    assert deletions.in_project(tmp_path) == []


@pytest.mark.parametrize(
    "delete",
    [
        lambda: shutil.rmtree("out", ignore_errors=True),
        lambda: os.system("rm -rf out"),
        lambda: subprocess.run(["rm", "-rf", "out"], check=True),
        lambda: subprocess.run("true && rm -rf ./out", shell=True, check=True),
    ],
)
def test_each_project_keeps_its_deletions(monkeypatch, tmp_path, delete):
    monkeypatch.chdir(tmp_path)
    deletions = Deletions()
    deletions.watch([tmp_path / "out"])
    delete()
    deletions.forget(tmp_path / "other", deletions.in_project(tmp_path / "other"))
    assert deletions.in_project(tmp_path) == ["out"]
