"""The sitecustomize of every Python in a Spark job with --chdir or a read-only directory."""

# Every start of Python would pay for the import of pathlib.
# ruff: noqa: PTH109, PTH112, PTH118, PTH119, PTH120
import os
import sys

CHDIR = os.environ.get("_HEARTH_CHDIR", "")
HERE = os.path.dirname(__file__)
PROJECT = os.path.join(os.path.dirname(HERE), ".hearth-project")


class NoModules:
    """A path hook that hides the modules in CHDIR, which Python would prefer to the project's."""

    def __init__(self, path: str) -> None:
        if os.path.realpath(path) != os.path.realpath(CHDIR):
            raise ImportError(path)

    def find_spec(self, *_: object) -> None:
        """Finds no module."""


def activate() -> None:
    """Makes relative paths mean CHDIR, and imports mean the project if there is one."""
    has_project = os.path.isdir(PROJECT)
    # Spark starts the UDFs of a session that has artifacts, such as a notebook's project, in that session's directory.
    session = os.environ.get("SPARK_JOB_ARTIFACT_UUID", "default")
    if session != "default" and os.path.basename(os.getcwd()) == session:
        has_project = has_project or os.path.isdir(os.path.basename(PROJECT))
        try:
            os.chdir(CHDIR)
        except OSError as error:  # module site would print any Exception, and go on in the wrong directory
            sys.exit(f"Error: cannot enter the directory of --chdir: {error}")
    if has_project and "HEARTH_DIR_READ_ONLY" not in os.environ:  # then CHDIR is the project
        sys.path_hooks.insert(0, NoModules)
        sys.path_importer_cache.clear()


sys.path[:] = [path for path in sys.path if path != HERE]
this = sys.modules.pop(__name__)
try:
    __import__(__name__)  # the next one in sys.path, which this file has hidden
finally:  # module site ignores the error if there is none
    sys.modules.setdefault(__name__, this)
    if CHDIR:  # a program may have started this Python with other variables
        activate()
