"""Gives PySpark and Py4J a bytecode cache.

Spark puts their zip files first on sys.path. Those hold only sources, so every process would compile them again.
Run as a script, this file writes a zip file with itself and their bytecode, which the worker appends to PYTHONPATH.
An entry is named after a hash of the source and the interpreter's bytecode version, so none can be stale.
"""
import marshal
import os
import sys
import zipimport

SPARK_LIB = os.path.join(os.environ.get("SPARK_HOME", "/nonexistent"), "python", "lib", "")
# Spark also puts a jar on sys.path, and the JVM has resolved the links in its path.
SPARK_JARS = os.path.join(os.path.realpath(os.path.join(os.environ.get("SPARK_HOME", "/nonexistent"), "jars")), "")
# A virtual environment keeps what the zip file lacks. A user who can write there can also replace its interpreter.
OWN_CACHE = os.path.join(sys.prefix, "__pycache__") if sys.prefix != getattr(sys, "base_prefix", sys.prefix) else None


def entry_name(path, source):
    from importlib.util import source_hash

    return "hearth-%s.%d" % (source_hash(os.fsencode(path) + source).hex(), sys.flags.optimize)


def read_own(name):
    with open(os.path.join(OWN_CACHE, name), "rb") as f:
        return f.read()


def write_own(name, code):
    path = os.path.join(OWN_CACHE, name)
    partial = "%s.%d" % (path, os.getpid())
    try:
        os.makedirs(OWN_CACHE, 0o755, exist_ok=True)
        with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644), "wb") as f:
            marshal.dump(code, f)
        os.replace(partial, path)
    except OSError:
        pass  # the environment is read-only


def identity(path):
    """Returns a value that changes when the file does."""
    try:
        stat = os.stat(path)
    except OSError:
        return None
    return stat.st_ino, stat.st_size, stat.st_mtime_ns


class SparkImporter(zipimport.zipimporter):
    def __init__(self, path):
        if not path.startswith((SPARK_LIB, SPARK_JARS)):
            raise ImportError(path)
        super().__init__(path)
        self.indexed = identity(self.archive)

    def invalidate_caches(self):
        """Unlike the inherited method, this reads the archive's index again only if the archive has changed.

        PySpark calls it before every task, on the importer of each package, which would cost about 0.1 s of CPU time.
        """
        current = identity(self.archive)
        if current != self.indexed and sys.version_info >= (3, 10):  # older importers never read it again
            self.indexed = current
            super().invalidate_caches()

    def get_filename(self, module):
        """Unlike the inherited method, this does not compile the module."""
        path = os.path.join(self.archive, self.prefix, module.rpartition(".")[2])
        return path + ("/__init__.py" if self.is_package(module) else ".py")

    def get_code(self, module):
        path = self.get_filename(module)
        try:
            source = self.get_data(path)
        except OSError:  # a repackaged Spark has only bytecode
            return super().get_code(module)
        name = entry_name(path, source)
        for read in [__loader__.get_data] + ([read_own] if OWN_CACHE else []):
            try:
                return marshal.loads(read(name))
            except (OSError, EOFError, ImportError, ValueError, TypeError):
                pass  # missing or truncated
        code = compile(source, path, "exec", dont_inherit=True)
        if OWN_CACHE and not sys.dont_write_bytecode:
            write_own(name, code)
        return code

    # Before Python 3.10, the base class lacks these two methods and does not call get_code.
    def create_module(self, spec):
        return None

    def exec_module(self, module):
        exec(self.get_code(module.__spec__.name), module.__dict__)


def install():
    sys.path[:] = [path for path in sys.path if path != __loader__.archive]
    sys.path_importer_cache.clear()
    if sys.version_info >= (3, 8):
        sys.path_hooks.insert(0, SparkImporter)
    this = sys.modules.pop(__name__)
    try:
        __import__(__name__)  # the interpreter's own, which this file has hidden
    finally:  # module site ignores the error if there is none
        sys.modules.setdefault(__name__, this)


def create(output, libraries):
    from zipfile import ZipFile

    with ZipFile(output, "w") as out:
        out.write(__file__, "sitecustomize.py")
        for library in map(ZipFile, libraries):
            for name in library.namelist():
                if name.endswith(".py") and "/tests/" not in name:
                    path, source = os.path.join(library.filename, name), library.read(name)
                    try:
                        out.writestr(entry_name(path, source), marshal.dumps(compile(source, path, "exec")))
                    except SyntaxError:
                        pass  # the module needs a newer interpreter


if __name__ == "__main__":
    create(sys.argv[1], sys.argv[2:])
else:
    install()
