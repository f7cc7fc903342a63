//go:build e2e

package e2e

import (
	"fmt"
	"testing"
)

// ProjectTools are the values for the tool of ProjectScript.
func ProjectTools() []string { return []string{"uv", "poetry"} }

// poetryNew writes what `poetry new shop` and `poetry add humanize` of Poetry 2.5 write, without the hashes.
const poetryNew = `mkdir -p src/shop tests; touch README.md tests/__init__.py
cat >pyproject.toml <<'END'
[project]
name = "shop"
version = "0.1.0"
description = ""
readme = "README.md"
requires-python = ">=3.11"
dependencies = [
    "humanize (>=4.17.0,<5.0.0)"
]

[tool.poetry]
packages = [{include = "shop", from = "src"}]

[build-system]
requires = ["poetry-core>=2.0.0,<3.0.0"]
build-backend = "poetry.core.masonry.api"
END
printf '%s\n' '[[package]]' 'name = "humanize"' 'version = "4.17.0"' 'groups = ["main"]' >poetry.lock
`

const projectSources = `mkdir jobs data
echo PASSWORD=swordfish | tee .env >data/private.csv
echo hello >src/shop/greeting.txt
cat >src/shop/__init__.py <<'END'
from importlib import resources
import humanize

def greet(_=None):
    greeting = (resources.files("shop") / "greeting.txt").read_text().strip()
    return f"{greeting} {humanize.ordinal(1)}"

def main():
    print(greet())
END
cat >jobs/etl.py <<'END'
import os, sys
from pyspark.sql import SparkSession, functions
import shop

spark = SparkSession.builder.getOrCreate()
print("driver:", shop.greet(), *sys.argv[1:])
print("udf:", spark.range(0, 1, 1, 1).select(functions.udf(shop.greet)("id")).collect()[0][0])
print("password:", len(os.environ.get("DB_PASSWORD", "")))
END
`

// ProjectScript returns a script for sh -e that makes the current directory a Python project, as tool creates it.
// shop.greet returns "hello 1st", from the file src/shop/greeting.txt and from a dependency. jobs/etl.py prints that
// after "driver:" and after "udf:". The project takes packages only from PythonWheels, so it needs no network.
func ProjectScript(t testing.TB, tool string) string {
	t.Helper()
	offline := fmt.Sprintf(`printf '%%s\n' 'no-index = true' 'find-links = [%q]' >uv.toml`+"\n", PythonWheels(t))
	create := poetryNew
	if tool == "uv" {
		create = fmt.Sprintf("%q init -q --package --name shop --python /usr/bin/python3\n"+
			"%[1]q add -q --no-sync humanize\n", UV(t))
	}
	return offline + create + projectSources
}

// WheelScript builds the wheel in dir. It returns a script that installs the wheel in a new virtual environment,
// ~/venv. A test's hosts reach no package index, so the other packages come from the PythonEnv named base.
func WheelScript(t *testing.T, dir, base string) string {
	t.Helper()
	return fmt.Sprintf(`/usr/bin/python3 -m venv --without-pip ~/venv
echo %s/lib/*/site-packages >$(echo ~/venv/lib/*/site-packages)/base.pth
~/venv/bin/python -m pip install --quiet --no-index --no-deps %s
ln -s %s ~/venv/bin
`, PythonEnv(t, base), RunInstaller(t, "deploy/package/wheel.sh", Binary, dir), UV(t))
}
