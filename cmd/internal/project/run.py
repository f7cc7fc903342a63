"""Runs a module, a Jupyter notebook or JOB.PY for spark-submit, which takes only scripts that end in .py."""
import json
import os
import re
import runpy
import sys
import tempfile

COLOR = re.compile(r"\x1b\[[\d;]*m")
REPORT = 'Traceback (most recent call last):\n  Notebook "%s", cell [%d]\n%s: %s'
PIP_INSTALL = re.compile(r"^[ \t]*[%!].*\bpip3? +install\b([^#\n]*)", re.M)
PIN = re.compile(r"([\w.-]+)(?:\[[^]]*\])?==(\d+(?:\.\d+)*)(?![\w.])")

# With --chdir, the working directory is the user's, and a read-only one is PROJECT. Sent files are in these two.
HAS_CHDIR = "_HEARTH_CHDIR" in os.environ
OWN_DIR = os.path.dirname(os.path.abspath(__file__))
PROJECT = os.path.join(OWN_DIR, ".hearth-project")


def locate(name: str) -> str:
    """Returns the path of a file that was sent, by itself or in the project. An absolute path stays as it is."""
    if not HAS_CHDIR:
        return name
    path = os.path.join(OWN_DIR, name)
    return path if os.path.exists(path) else os.path.join(PROJECT, name)


def require_pinned_versions(path: str) -> None:
    """Exits if a cell installs a version of a library that the job has in another one. pip cannot change a job's."""
    from importlib import metadata

    with open(locate(path), encoding="utf-8") as f:
        cells = [cell for cell in json.load(f).get("cells", []) if cell.get("cell_type") == "code"]
    code = "\n".join("".join(cell.get("source", "")) for cell in cells)
    for name, wanted in PIN.findall(" ".join(PIP_INSTALL.findall(code))):
        try:
            installed = metadata.version(name)
        except metadata.PackageNotFoundError:
            continue  # its import fails
        release = [re.sub(r"(\.0+)+$", "", version.partition("+")[0]) for version in (installed, wanted)]
        if release[0] != release[1] and not name.lower().startswith(("pyspark", "hearth")):  # the cluster has its own
            sys.exit(f"Error: {path} installs {name}=={wanted}, but the job has {installed}, which pip cannot change; "
                     f"add {name}=={wanted} to the project's dependencies")


def print_output(message):
    """Copies a cell's output to the job's log while the cell runs."""
    kind, content = message["msg_type"], message["content"]
    if kind == "stream":
        print(content["text"], end="", file=sys.stderr if content["name"] == "stderr" else sys.stdout, flush=True)
    elif kind in ("execute_result", "display_data") and "text/plain" in content["data"]:
        print(content["data"]["text/plain"], flush=True)
    elif kind == "error":
        print(COLOR.sub("", "\n".join(content["traceback"])), file=sys.stderr, flush=True)


def kernel_manager(directory):
    """Returns the manager of a kernel in this Python, whatever kernel the notebook names."""
    from jupyter_client import AsyncKernelManager
    from jupyter_client.kernelspec import KernelSpecManager

    os.environ["IPYTHONDIR"] = directory  # the account may have no home
    # Any user of the host could subscribe to a kernel's output over TCP. The path of a Unix socket must be short.
    sockets = "/proc/%d/fd/%d/kernel" % (os.getpid(), os.open(directory, os.O_RDONLY))
    return AsyncKernelManager(kernel_spec_manager=KernelSpecManager(kernel_dirs=[]), transport="ipc", ip=sockets)


def run_notebook(path):
    import nbformat
    from nbclient import NotebookClient
    from nbclient.exceptions import CellExecutionError, DeadKernelError

    class Client(NotebookClient):
        def process_message(self, message, cell, index):
            print_output(message)
            return super().process_message(message, cell, index)

    notebook = nbformat.read(locate(path), as_version=4)
    output = os.path.splitext(path)[0] + ".out.ipynb"
    if HAS_CHDIR and "HEARTH_DIR_READ_ONLY" not in os.environ:
        directory, output = os.getcwd(), os.path.join(OWN_DIR, os.path.basename(output))
    else:
        directory, output = os.path.dirname(os.path.abspath(path)), os.path.join(OWN_DIR, output)
        os.makedirs(os.path.dirname(output), exist_ok=True)
        with open(os.path.join(OWN_DIR, ".hearth-notebook-dir"), "wb") as f:  # for Differences.java
            f.write(os.fsencode(directory))

    client = Client(notebook, km=kernel_manager(tempfile.mkdtemp()), timeout=None, startup_timeout=600)
    try:
        client.execute(cwd=directory, cleanup_kc=True)
    except (CellExecutionError, DeadKernelError) as error:
        name, text = getattr(error, "ename", "DeadKernelError"), getattr(error, "evalue", "the kernel has died")
        if name == "SystemExit" and text in ("", "0"):
            return
        # Jupyter shows the same number beside the cell after Run All. Package diagnose reads these lines.
        report = REPORT % (path, client.code_cells_executed, name, COLOR.sub("", text))
        sys.excepthook = lambda *_: print(report, file=sys.stderr)
        raise
    finally:
        nbformat.write(notebook, output)


if __name__ == "__main__":
    if sys.argv[1] == "-m":
        del sys.argv[:2]
        if HAS_CHDIR:
            sys.path.insert(0, PROJECT if os.path.isdir(PROJECT) else os.getcwd())
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    elif sys.argv[1].lower().endswith(".py"):
        sys.argv[:2] = [os.path.abspath(locate(sys.argv[1]))]
        sys.path[0] = os.path.dirname(sys.argv[0])
        runpy.run_path(sys.argv[0], run_name="__main__")
    else:
        require_pinned_versions(sys.argv[1])
        run_notebook(sys.argv[1])
