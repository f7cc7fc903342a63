from __future__ import annotations

import functools
import os
import re
import shlex
import sys
import tempfile
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from importlib import metadata, util
from pathlib import Path
from typing import TYPE_CHECKING, Any

from . import _cli
from ._cli import StrPath
from ._cluster import Cluster, choose, pin
from ._errors import HearthError
from ._job import Job
from ._log import log
from ._project import Project, some, warn_about_imported_edits
from ._versions import warn_about_other_versions

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

    from ._session import Session

OWN_PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"

# A project that has none of these uses the workers' own Python and libraries.
DEPENDENCY_FILES = ("pyproject.toml", "requirements.txt", "setup.py")


@dataclass(frozen=True)
class Request:
    """The arguments of connect(). The flags are those of `hearth spark connect start`."""

    cluster: Cluster
    flags: tuple[str, ...]
    project: Path | None
    python: str | None
    chdir: str | None = None


_lock = threading.RLock()
_current: Session | None = None  # this process's session
# Whether the server of a request that names no Python version has another version than this process.
_has_other_python: dict[Request, bool] = {}


def connect(
    *,
    chdir: StrPath | None = None,
    scratch: bool = False,
    project: StrPath | None = None,
    include: Sequence[StrPath] | StrPath = (),
    exclude: Sequence[StrPath] | StrPath = (),
    requirements: StrPath | None = None,
    secrets: Mapping[str, str] | None = None,
    conf: Mapping[str, object] | StrPath | None = None,
    queue: str | None = None,
    accelerator: str | None = None,
    python: str | None = None,
    restart: bool = False,
    cluster: str | None = None,
) -> SparkSession:
    """Returns a session on a Spark Connect server of your own, and starts the server if necessary.

    The server depends only on the arguments and the cluster's defaults, and your notebooks share it if they pass the
    same ones. A second call returns the same session. If the project's files have changed, it returns a new session on
    the same server instead. `SparkSession.builder.getOrCreate()` also returns the session from then on.

    A process has one session. That session and its streaming queries end when it is replaced, or when Python exits.

    Args:
        chdir: A directory on storage that the workers share. Spark's and your UDFs' relative paths start there, and
            what they write there lasts. With `"."`, your Python and Spark see each other's files.
        scratch: Whether Spark may write to relative paths in the server's own directory. Your Python neither sees
            nor deletes those files, and they end with the server unless you `download` them. Without `chdir` or
            `scratch`, Spark writes only tables and to shared storage.
        project: A directory whose modules, files and dependencies your queries and UDFs use. The server gets a copy.
            If the current directory lies within the project, Spark's relative paths start there, so each such
            directory gets its own server.
        include: Files or directories of the project to send although they are large, or Git ignores them.
        exclude: Files, directories or patterns such as `"*.parquet"` to leave out of the project.
        requirements: A requirements file or a `pylock.toml`, for your UDFs.
        secrets: For each environment variable, the name of a secret from `hearth secret set`.
        conf: Spark properties of the server, such as `{"spark.executor.memory": "8g"}`, or a file of them.
        queue: The queue to run in.
        accelerator: `"comet"` to run SQL in native code, or `"none"` to override the cluster's default.
        python: The server's Python version. The default is that of this process, which UDFs need.
            Pass `""` to accept the workers' own version.
        restart: Whether to replace the server, for example because a secret or a default of the cluster has changed.
            That ends the sessions that your other notebooks have on it.
        cluster: A name from `hearth cluster list`. It becomes the program's cluster, which later calls of `connect`,
            `submit` and `get_job` use too, as do child processes. Until then, that is the cluster that was current
            at the first call.

    Returns:
        An ordinary Spark Connect session, which moves to another master if its master fails.

    Raises:
        HearthError: The server cannot start, you already have three busy servers, or PySpark is missing or has
            another version than the server. The project has over 250 MiB that `include` does not name, or
            both you and Spark have changed a dataset. The message has the reason, or the command to run.

    Example:
        ```python
        spark = hearth_spark.connect(project=".", conf={"spark.executor.memory": "8g"})
        spark.range(5).show()
        ```
    """
    with_extras = directory = _absolute(project)
    if directory and not directory.is_dir():  # as in ".[test]"
        directory = _absolute(re.sub(r"\[[^/]*\]$", "", str(directory)))
    has_dependencies = directory and any((directory / name).exists() for name in DEPENDENCY_FILES)
    if python is None and (requirements or has_dependencies):
        python = OWN_PYTHON
    chosen = choose(cluster)
    if cluster is not None:
        pin(chosen)
    flags = _cli.flags(project=with_extras, requirements=requirements and _absolute(requirements), queue=queue)
    flags += _cli.flags(conf=conf) if isinstance(conf, Mapping) else _cli.flags(properties_file=_absolute(conf))
    flags += _cli.flags(accelerator=accelerator)
    flags += _cli.flags(scratch=True) if scratch else []
    flags += _cli.secret_flags(secrets) + _cli.path_flags(include=include, exclude=exclude)
    # Links stay, because the workers may have only the link's path.
    shared = str(Path(chdir).expanduser().absolute()) if chdir else None
    spark = _connect(Request(chosen, tuple(flags), directory, python, shared), restart)
    if directory:
        warn_about_imported_edits(directory)
    return spark


def download(path: StrPath, *, out: StrPath | None = None, force: bool = False, max_size: str | None = None) -> Path:
    """Fetches what Spark has written to a relative path on the server of `connect`, like `hearth job download`.

    Args:
        path: A file or directory, as your queries name it.
        out: The local directory that stands for the top of the project. The default is a new directory in the current
            one, which is named after the server's job.
        force: Whether to replace a different dataset in `out`. It is replaced as a whole, after the transfer.
        max_size: The limit for all files together. The default is `"10g"`.

    Returns:
        The path of the local copy.

    Raises:
        HearthError: There is no session, it has `chdir`, Spark has written nothing there, or `out` has a different
            dataset.

    Example:
        ```python
        spark = hearth_spark.connect(scratch=True)
        spark.range(5).write.parquet("out/numbers")
        pandas.read_parquet(hearth_spark.download("out/numbers"))
        ```
    """
    session = _current
    if session is None:
        raise HearthError("this process has no session: call connect() first, or get_job(ID).download(path)")
    if session.chdir:
        raise HearthError(f"there is nothing to download, because Spark writes directly to {Path(session.chdir, path)}")
    name = os.path.normpath(session.start / path)
    server = Job(session.server["job"], _cluster=session.cluster)
    return server.download(name, out=out, force=force, max_size=max_size) / name


def _absolute(path: StrPath | None) -> Path | None:
    return Path(path).expanduser().resolve() if path else None


def _connect(request: Request, restart: bool = False) -> SparkSession:
    with _lock:
        # A server that is given a version loses the libraries of its hosts, so first see whether it needs one.
        if not _has_other_python.get(request):
            session = _open(request, restart)
            if request.python is None and request not in _has_other_python:
                _has_other_python[request] = session.has_other_python()
            if not _has_other_python.get(request):
                return session.spark
            log.info('the server has another Python version; pass python="%s" to start only the right one', OWN_PYTHON)
            _close()  # if a server must make room for the next one, it should be this one
        return _open(replace(request, python=OWN_PYTHON), restart).spark


def _get_or_connect(request: Request) -> SparkSession:
    with _lock:
        return _current.spark if _current and not _current.spark.is_stopped else _connect(request)


def _start_server(request: Request, archive: Path, command: str, *more: str) -> Any:
    """Returns the server of a request, and packs its project into archive."""
    flags = _cli.flags(python=request.python, chdir=request.chdir, project_archive=request.project and archive)
    return request.cluster.call("spark connect " + command, "--ignore-saved", *request.flags, *flags, *more)


def _open(request: Request, restart: bool) -> Session:
    global _current
    with tempfile.TemporaryDirectory(prefix="hearth-") as temporary:
        archive = Path(temporary, "project.zip")
        command, server = "restart" if restart else "start", None
        if _current is not None:
            # Arguments that the cluster rejects must not cost the session. But the session must end before
            # the wait for another server, which may need the cores of this one.
            job = _start_server(request, archive, command)["job"]
            command = "start"
            if _current.cluster == request.cluster and _current.server["job"] == job and _current.works():
                if _is_up_to_date(_current, archive):
                    _current.end_orphans()
                    return _current
                server = _current.server
            _close()
        server = server or _start_server(request, archive, command, "--wait")
        check_client(server["connection"]["spark_series"])
        from ._builder import redirect_get_or_create  # only connect() needs PySpark
        from ._session import Session

        redirect_get_or_create(functools.partial(_get_or_connect, request))
        _current = Session(request.cluster, server, request.project, archive, request.chdir)
        warn_about_other_versions(server["connection"].get("libraries", []))
    return _current


def _close() -> None:
    global _current
    if _current is not None:
        _current.close()
        _current = None


def _is_up_to_date(session: Session, archive: Path) -> bool:
    if session.project is None:
        return True
    session.report_changes()  # with checksums, which tell a downloaded file from an edited one
    latest = Project(session.project.directory, archive)
    if changed := session.project.differences(latest) or sorted(session.edits):
        own = [name for name in changed if not name.startswith(".hearth/")]
        log.info("opening a new session, because of changes to %s", some(own) or "the project's packages")
        return False
    session.use_project(latest)  # a file that is not sent may have changed
    return True


def check_client(series: str) -> None:
    """Raises an error with a pip command, unless this process has a client for a Spark series such as 4.1."""
    try:
        import pyspark

        if pyspark.__version__.startswith(series + "."):
            import pyspark.sql.connect.session  # checks for pandas, PyArrow and gRPC

            return
        problem = f"this Python has PySpark {pyspark.__version__}"
    except ImportError as error:
        problem = f"this Python cannot import its client ({error})"
    # The two distributions overwrite each other's files, so keep the one that is installed.
    package = "pyspark[connect]" if list(metadata.distributions(name="pyspark")) else "pyspark-client"
    install = [sys.executable, "-m", "pip", "install"]
    if util.find_spec("pip") is None:  # as in the environments of uv
        install = ["uv", "pip", "install", "--python", sys.executable]
    command = shlex.join([*install, f"{package}=={series}.*", "pandas<3"])
    raise HearthError(f"your server runs Spark {series}, but {problem}. Run this, and restart Python:\n  {command}")
