import ast
import graphlib
from pathlib import Path

import pytest

import hearth_spark

PACKAGE = hearth_spark.__name__


def imports(source, modules):
    """Returns the modules of the package that source imports, also inside functions or only for type checkers."""
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            parent = ".".join(filter(None, [PACKAGE if node.level else None, node.module]))
            names += [f"{parent}.{alias.name}" for alias in node.names]
    paths = [[*name.split("."), "__init__"] for name in names]
    return {path[1] if path[1] in modules else "__init__" for path in paths if path[0] == PACKAGE}


def check_for_cycles(sources):
    graphlib.TopologicalSorter({name: imports(source, sources) for name, source in sources.items()}).prepare()


def test_the_package_has_no_import_cycle():
    directory = Path(hearth_spark.__file__).parent
    files = list(directory.rglob("*.py"))
    assert {file.parent for file in files} == {directory}, "teach imports() about subpackages"
    check_for_cycles({file.stem: file.read_text() for file in files})


@pytest.mark.parametrize(
    "source",
    [
        "from . import a",
        "from .a import name",
        "from . import name",
        "import hearth_spark",
        "import hearth_spark.a",
        "from hearth_spark.a import name",
        "def function():\n    from .a import name",
        "if TYPE_CHECKING:\n    from .a import name",
    ],
)
def test_each_form_of_import_can_close_a_cycle(source):
    with pytest.raises(graphlib.CycleError):
        check_for_cycles({"__init__": "from .a import name", "a": "from . import b", "b": source})
