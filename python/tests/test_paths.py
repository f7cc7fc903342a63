from pathlib import Path

import pytest

from hearth_spark import HearthError
from hearth_spark._paths import Effect, Paths


def server_with(*files):
    """Stands for `hearth job download`."""

    def call(command, *args):
        if not files:
            raise HearthError("too large")
        for name in files:
            file = Path(args[1], args[-1], name)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text("server")

    return call


def test_only_absolute_paths_into_a_project_that_the_server_lacks_change(monkeypatch, tmp_path):
    (tmp_path / "notebooks").mkdir()
    monkeypatch.chdir(tmp_path / "notebooks")
    paths = Paths(tmp_path, "driver-1", server_with(), sees_project=False)
    for path in f"{tmp_path}/data/*.csv", f"file://{tmp_path}/data/*.csv", f"file:{tmp_path}/a/../data/*.csv":
        assert paths.for_server(path) == "../data/*.csv"
    for path in "data", f"{tmp_path}2/data", f"{tmp_path}/../data", f"s3a://bucket{tmp_path}":
        assert paths.for_server(path) == path
    assert Paths(tmp_path, "driver-1", server_with(), sees_project=True).for_server(f"{tmp_path}/a") == f"{tmp_path}/a"


@pytest.mark.parametrize(
    ("effect", "written", "want"),
    [
        (Effect.REPLACE, ["d=2/part-1"], "d=2/part-1:server"),
        (Effect.ADD, ["d=1/part-0", "d=2/part-1"], "d=1/part-0:own d=2/part-0:own d=2/part-1:server"),
        (Effect.REPLACE_PARTITIONS, ["d=1/part-0", "d=2/part-1"], "d=1/part-0:own d=2/part-1:server"),
        (Effect.REPLACE, [], "d=1/part-0:own d=2/part-0:own"),
    ],
)
def test_a_local_dataset_changes_as_a_local_spark_would_change_it(monkeypatch, tmp_path, caplog, effect, written, want):
    out = tmp_path / "out"
    for partition in out / "d=1", out / "d=2":
        partition.mkdir(parents=True)
        (partition / "part-0").write_text("own")
    monkeypatch.chdir(tmp_path)
    paths = Paths(tmp_path, "driver-1", server_with(*written), sees_project=False)
    monkeypatch.chdir(out)
    assert paths.fetch("out", "out", effect) == bool(written)
    assert " ".join(f"{file.relative_to(out)}:{file.read_text()}" for file in sorted(out.rglob("part-*"))) == want
    assert ("hearth job download driver-1 out" in caplog.text) == (not written)


def test_nothing_is_fetched_from_outside_the_servers_directory_or_without_a_project(monkeypatch, tmp_path, caplog):
    monkeypatch.chdir(tmp_path)
    paths = Paths(None, "driver-1", server_with("_SUCCESS"), sees_project=False)
    for path in "/shared/out", "s3a://bucket/out", "file:/out", "../out", ".":
        assert paths.dataset(path) is None
    assert not paths.fetch("out", "out", Effect.ADD)
    assert "out is only on your server" in caplog.text
    assert not list(tmp_path.iterdir())
