"""Adds the packages that Spark needs to a host's Python, without changing or hiding that Python.

As a script, this file runs the steps of a build. The last one copies it into the environment as sitecustomize.py.
The steps share missing.txt, whose lines are a kind and a value, such as "basic pyarrow>=18" or "has numpy==1.24.2".
"""
import os
import sys

# Other packages are compiled or generated against these, so the host's versions must stay.
BINARY_DEPENDENCIES = ["numpy", "protobuf"]
# These stay unless they are too old.
PURE_DEPENDENCIES = ["python-dateutil", "pytz", "tzdata", "six", "typing-extensions"]


def interpreter():
    return "%d.%d %s" % (sys.version_info[0], sys.version_info[1], os.path.realpath(sys.prefix))


def site_packages(venv):
    return os.path.join(venv, "lib", "python%d.%d" % sys.version_info[:2], "site-packages")


def compare(basic, connect):
    """Prints missing.txt, or nothing if this interpreter has all requirements."""
    import re
    import site
    from importlib import metadata

    # sys.path omits directories that do not exist yet, and includes that of this script.
    searched = set(sys.path + site.getsitepackages() + [site.getusersitepackages()])
    write("search-path.txt", sorted(path for path in searched if path and os.path.realpath(path) != os.getcwd()))

    def installed(name):
        try:
            return re.match(r"\d+(\.\d+)*", metadata.version(name)).group()
        except (metadata.PackageNotFoundError, AttributeError, TypeError):  # the last two if its metadata is corrupt
            return None

    def numbers(version):
        return [int(n) for n in version.split(".")]

    # PyArrow 26 cannot be imported with NumPy 1, and its metadata does not say so.
    if numbers(installed("numpy") or "2")[0] < 2:
        basic = re.sub(r"pyarrow\S*", r"\g<0>,<=25.0.1", basic)
        basic = re.sub(r"numpy\S*", r"\g<0>,<=1.26.4", basic)
    elif numbers(installed("pyarrow") or "0")[0] >= 26:
        basic = re.sub(r"numpy\S*", "numpy>=2", basic)

    lines, names = [], set(BINARY_DEPENDENCIES + PURE_DEPENDENCIES)
    for kind, requirements in [("basic", basic), ("connect", connect)]:
        for requirement in requirements.split():
            name, minimum = re.match(r"(.*)>=([\d.]+)", requirement).groups()
            version = installed(name)
            if version and numbers(version) >= numbers(minimum):
                names.add(name)
                continue
            names.discard(name)
            lines.append(kind + " " + requirement)
    if lines:
        lines += ["has %s==%s" % (name, installed(name)) for name in sorted(names) if installed(name)]
        print("python " + interpreter(), *lines, sep="\n")


def read(*kinds):
    with open("missing.txt") as f:
        lines = [line.rstrip("\n").split(" ", 1) for line in f]
    return [value for kind, value in lines if kind in kinds]


def write(path, lines):
    with open(path, "w") as f:
        f.write("\n".join(lines))


def dist_info(pin):
    return os.path.join(site_packages("venv"), pin.replace("-", "_").replace("==", "-") + ".dist-info")


def pretend():
    """Writes uv's input, and records the host's packages as installed. uv ignores those outside the environment."""
    kept = []
    for pin in read("has"):
        name, version = pin.split("==")
        os.mkdir(dist_info(pin))
        write(dist_info(pin) + "/METADATA", ["Metadata-Version: 2.1", "Name: " + name, "Version: " + version])
        write(dist_info(pin) + "/RECORD", [os.path.basename(dist_info(pin)) + "/METADATA,,"])
        write(dist_info(pin) + "/WHEEL", ["Wheel-Version: 1.0", "Tag: py3-none-any"])
        if name not in PURE_DEPENDENCIES:
            kept.append(pin)
    write("kept.txt", kept)
    write("host.txt", read("has"))
    write("basic.txt", read("basic"))
    write("all.txt", read("basic", "connect"))


def finish():
    import shutil

    for pin in read("has"):
        shutil.rmtree(dist_info(pin), ignore_errors=True)  # uv may have replaced it
    os.mkdir("venv/supplement")
    shutil.copy(__file__, "venv/supplement/sitecustomize.py")
    write("venv/supplement/interpreter", read("python"))


def activate():
    """Puts the packages after PYTHONPATH and before the host's. Any other Python, such as a packed one, gets none."""
    here = os.path.dirname(__file__)
    sys.path[:] = [path for path in sys.path if path != here]
    with open(os.path.join(here, "interpreter")) as f:
        intended = f.read()
    if intended == interpreter():
        own = {os.path.abspath(path) for path in os.environ.get("PYTHONPATH", "").split(os.pathsep)}
        suffixes = ("site-packages", "dist-packages")
        hosts = [i for i, path in enumerate(sys.path) if path.endswith(suffixes) and path not in own]
        sys.path.insert(min(hosts, default=len(sys.path)), site_packages(os.path.dirname(here)))
    this = sys.modules.pop(__name__)
    try:
        __import__(__name__)  # the interpreter's own, which this file has hidden
    finally:  # module site ignores the error if there is none
        sys.modules.setdefault(__name__, this)


if __name__ == "__main__":
    {"compare": compare, "pretend": pretend, "finish": finish}[sys.argv[1]](*sys.argv[2:])
else:
    activate()
