"""Prints docs/reference/python.md, from the docstrings of the package in python/. See make golden."""

import re

import griffe
import griffe2md

HEAD = """# Python reference

This page is generated from the docstrings of `hearth_spark`, which `help(hearth_spark)` also shows.
For an introduction, read the guides to [notebooks](../users/notebooks.md) and
[jobs](../users/spark-jobs.md#submit-from-python).
"""
OBJECTS = ["connect", "submit", "get_job", "Job"]

package = griffe.load("hearth_spark", search_paths=["python/src"], docstring_parser="google")
errors = [name for name in package.exports if name not in OBJECTS]
config = {**griffe2md.default_config, "summary": False, "show_if_no_docstring": False}


def without_parameters_of_submit(text):
    """Drops the operator's parameters that mean the same in submit, to which its docstring refers."""
    same = "args|module|chdir|project|include|exclude|requirements|python|packages|secrets|conf"
    return re.sub(rf"(?m)^- \*\*({same})\*\* .*\n(  .*\n)*", "", text)


print(HEAD)
for name in [*OBJECTS, *errors, "airflow"]:
    text = griffe2md.render_object_docs(package[name], config, format_md=True)
    # griffe2md links every type to an anchor, but writes no anchors.
    text = re.sub(r"\[([^\[\]]+)\]\(#[^)]*\)", r"\1", text)
    text = re.sub(r"<details.*\n<summary>(.*)</summary>", r"**\1:**", text)
    if name == "airflow":
        text = without_parameters_of_submit(text)
    print(text.replace("\n</details>\n", ""))
