from __future__ import annotations

import inspect
import shlex
import sys
import time
import warnings
from collections.abc import Mapping
from importlib import metadata, util
from pathlib import Path
from typing import TYPE_CHECKING, Any

from . import _cli
from ._cli import StrPath
from ._cluster import Cluster, choose, pin
from ._errors import HearthError, ServerInUseError
from ._log import log

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

    from ._session import Session

OWN_PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"

ARGUMENT_PROPERTIES = {f"spark.executorEnv.HEARTH_{name}" for name in ("REQUIREMENTS", "PYTHON", "SECRETS", "QUEUE")}

# Python does not record when it imported a module. Notebooks import this package at about the same time.
IMPORT_TIME = time.time()

# This process's session. Without it, a notebook's earlier cell would look like another notebook.
_current: Session | None = None


def connect(
    *,
    requirements: StrPath | None = None,
    secrets: Mapping[str, str] | None = None,
    conf: Mapping[str, object] | None = None,
    queue: str | None = None,
    python: str | None = None,
    restart: bool = False,
    cluster: str | None = None,
) -> SparkSession:
    """Returns a session on your Spark Connect server, and starts the server if necessary.

    All your notebooks share one server. The cluster saves the settings that you pass, so an argument that you omit
    keeps its last value, and an empty value removes it. If the settings or your project's code have changed, this
    process's session ends and the server is replaced. Otherwise a second call returns the same session.

    The session and its streaming queries end when Python exits. Do not call this from several threads concurrently.

    Args:
        requirements: A project's directory, a requirements file or a `pylock.toml`, for your UDFs.
        secrets: For each environment variable, the name of a secret from `hearth secret set`.
        conf: Spark properties of the server, such as `{"spark.executor.memory": "8g"}`. They are added to the
            saved ones. A value of `""` removes one property, and `{}` removes all.
        queue: The queue to run in.
        python: The server's Python version. The default is that of this process, which UDFs need.
            Pass `""` to accept the workers' own version.
        restart: Whether to replace the server in any case, which ends the sessions of your other notebooks.
        cluster: A name from `hearth cluster list`. It becomes the program's cluster, which later calls of `connect`,
            `submit` and `get_job` use too, as do child processes. Until then, that is the cluster that was current
            at the first call.

    Returns:
        An ordinary Spark Connect session, which moves to another master if its master fails.

    Raises:
        ServerInUseError: The server has other settings, and another notebook has a session on it.
        HearthError: The server cannot start, or PySpark is missing or has another version than the server.
            The message has the reason, or the `pip` command to run.

    Example:
        ```python
        spark = hearth_spark.connect(requirements=".", conf={"spark.executor.memory": "8g"})
        spark.range(5).show()
        ```
    """
    if requirements and python is None:
        python = OWN_PYTHON
    chosen = choose(cluster)
    if cluster is not None:
        pin(chosen)
    flags = _cli.flags(requirements=requirements, python=python, conf=conf, queue=queue) + _cli.secret_flags(secrets)
    if conf == {}:
        flags += [f"--unset={name}" for name in _saved_conf(chosen)]
    session = _open(chosen, _start_server(chosen, "restart" if restart else "start", flags))
    # A server that is given a version loses the libraries of its hosts, so first see whether it needs one.
    if python is None and session.has_other_python():
        log.info("the server has another Python version; asking for %s", OWN_PYTHON)
        session = _open(chosen, _start_server(chosen, "start", _cli.flags(python=OWN_PYTHON)))
    if requirements:
        _warn_about_edits(Path(requirements).expanduser().resolve())
    return session.spark


def _warn_about_edits(project: Path) -> None:
    """Warns if this process may build queries with older code of the project than the UDFs on the cluster have."""
    if "IPython.extensions.autoreload" in sys.modules:
        return
    edited = sorted(name for name, module in sys.modules.copy().items() if _is_edited(module, project))
    if edited:
        warnings.warn(
            f"you have edited {', '.join(edited)}. UDFs run the new code, but this Python keeps the code that it "
            "has imported, so results may mix both versions. Restart the kernel, or use IPython's autoreload.",
            stacklevel=3,
        )


def _is_edited(module: object, project: Path) -> bool:
    file = inspect.getattr_static(module, "__file__", None)  # getattr would load a lazy module
    if not isinstance(file, str) or "site-packages" in file:  # the virtual environment is often in the project
        return False
    path = Path(file).resolve()
    return path.is_relative_to(project) and path.is_file() and path.stat().st_mtime > IMPORT_TIME


def _saved_conf(cluster: Cluster) -> list[str]:
    """Returns the names of the saved properties, except those that hold other arguments of connect()."""
    servers = cluster.call("spark connect list")["servers"]
    names = [entry.partition("=")[0] for server in servers if server["own"] for entry in server["properties"]]
    return [name for name in names if name not in ARGUMENT_PROPERTIES]


def _start_server(cluster: Cluster, command: str, flags: list[str], own_sessions: int = 0) -> Any:
    try:
        return cluster.call("spark connect " + command, "--wait", f"--own-sessions={own_sessions}", *flags)
    except HearthError as error:
        if error.code != "conflict":
            raise
        if own_sessions == 0 and _current is not None and _current.cluster == cluster and _current.works():
            return _start_server(cluster, command, flags, own_sessions=1)
        advice = "Call spark.stop() in your other notebooks, or pass restart=True to end their sessions."
        raise ServerInUseError(f"{error}. {advice}", error.code) from None


def _open(cluster: Cluster, server: Any) -> Session:
    global _current
    check_client(server["connection"]["spark_series"])
    from ._session import Session  # only connect() needs PySpark

    if _current is not None:
        if _current.cluster == cluster and _current.job == server["job"] and _current.works():
            return _current
        _current.close(release=_current.cluster != cluster)
    _current = Session(cluster, server["job"], server["connection"])
    _current.register()
    return _current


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
