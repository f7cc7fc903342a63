#!/usr/bin/env python3
"""Compiles filter.jar reproducibly, with the Java compiler that ships with Spark.

usage: build.py SPARK_HOME filter.jar
"""

import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

spark_home, out = sys.argv[1:]
jars = Path(spark_home, "jars")
java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
with tempfile.TemporaryDirectory() as classes:
    subprocess.run(
        [java, "-cp", jars / "*", "org.codehaus.commons.compiler.samples.CompilerDemo", "-g:none", "-d", classes]
        + ["-classpath", ":".join(map(str, jars.glob("*.servlet-api-*.jar"))), *Path(__file__).parent.glob("*.java")],
        check=True,
    )
    with zipfile.ZipFile(out, "w") as jar:
        jar.writestr(zipfile.ZipInfo("META-INF/MANIFEST.MF"), "Manifest-Version: 1.0\nPremain-Class: HearthAgent\n")
        for path in sorted(Path(classes).rglob("*.class")):
            jar.writestr(zipfile.ZipInfo(str(path.relative_to(classes))), path.read_bytes())
