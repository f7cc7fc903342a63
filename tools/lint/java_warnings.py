"""Treats the Java compiler's warnings as errors in some files.

Maven can do so only for a whole module, so this runs the same compiler on the files, and keeps no classes.
"""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from pathlib import Path
from xml.etree import ElementTree

PROJECT = Path("spark/jvm")


def class_path(module: Path) -> list[Path]:
    """Returns the jars with which Maven compiles a module and its tests. The result is cached until a POM changes."""
    poms = {pom: pom.read_bytes() for pom in sorted(PROJECT.rglob("pom.xml")) if "target" not in pom.parts}
    copy = Path(".cache/tools/class-paths", hashlib.sha256(b"".join(poms.values())).hexdigest()[:16])
    if not (copy / "complete").exists():
        for pom, text in poms.items():
            (copy / pom).parent.mkdir(parents=True, exist_ok=True)
            (copy / pom).write_bytes(text)
        # The copy has no sources, but Maven resolves one module for another only after the compile phase.
        goals = ["compile", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"]
        options = ["--batch-mode", "--quiet", "-Dmdep.outputFile=class-path.txt"]
        subprocess.run(["mvn", *options, *goals], cwd=copy / PROJECT, check=True)
        (copy / "complete").touch()
    entries = (copy / module / "class-path.txt").read_text().split(os.pathsep)
    return [Path(entry) for entry in entries if entry.endswith(".jar")]


def release(module: Path) -> str:
    """Returns the Java release for which Maven compiles a module."""
    own = ElementTree.parse(module / "pom.xml").findtext("{*}properties/{*}maven.compiler.release")
    return own or release(PROJECT)


def source_root(path: Path) -> Path:
    """Returns the directory such as src/main/java that contains a file, or else the file's own directory."""
    return next((parent for parent in path.parents if parent.match("src/*/java")), path.parent)


def options_for(root: Path) -> list[str]:
    """Returns the compiler's options for the files in a source root."""
    if PROJECT in root.parents and root.match("src/*/java"):
        module = root.parents[2]
        version, jars = release(module), class_path(module)
        sources = [root, module / "src/main/java", PROJECT / "core/src/main/java"]
    else:
        # A program for a test or an example runs on an installation of Spark.
        version, jars = "17", sorted(Path(os.environ["SPARK_HOME"]).glob("jars/*.jar"))
        sources = [root, PROJECT / "core/src/main/java"]
    source_path = os.pathsep.join(str(source.resolve()) for source in sources if source.is_dir())
    return ["--release", version, "-classpath", os.pathsep.join(map(str, jars)), "-sourcepath", source_path]


def check(files: list[Path]) -> bool:
    """Prints the warnings about the files, and all errors. Returns whether there are none."""
    java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
    jar = subprocess.check_output(["tools/install-ecj.sh"], text=True).strip()
    compiler = [str(java), "-XX:TieredStopAtLevel=1", "-jar", jar, "-d", "none", "-proc:none", "-encoding", "UTF-8"]
    clean = True
    for root in sorted({source_root(path) for path in files}):
        paths = [str(path.resolve()) for path in files if source_root(path) == root]
        command = [*compiler, "-Xemacs", *options_for(root), *paths]
        result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        # The compiler also warns about the sources that these files use, which may be exempt.
        findings = re.split(r"(?m)^(?=/.*\.java:\d+: )", result.stdout)
        own = [finding for finding in findings if finding.startswith(tuple(f"{path}:" for path in paths))]
        if result.returncode != 0 or own:
            print(result.stdout if result.returncode != 0 else "".join(own), flush=True)
            clean = False
    return clean
