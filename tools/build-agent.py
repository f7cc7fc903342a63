#!/usr/bin/env python3
"""Compiles spark/jvm/agent reproducibly, with the Java compiler that ships with Spark.

usage: build-agent.py SPARK_HOME OUT.jar [OTHER_SPARK_HOME]

With OTHER_SPARK_HOME, it links to the classes of that release instead.
"""

import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

spark_home, out = map(Path, sys.argv[1:3])
linked = Path(sys.argv[3]) if len(sys.argv) > 3 else spark_home
sources = sorted(Path(__file__).parent.parent.glob("spark/jvm/agent/*.java"))
jars = spark_home / "jars"
java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
with tempfile.TemporaryDirectory() as classes:
    subprocess.run(
        [java, "-XX:TieredStopAtLevel=1", "-cp", jars / "*"]
        + ["org.codehaus.commons.compiler.samples.CompilerDemo", "-g:none", "-d", classes]
        + ["-classpath", ":".join(map(str, sorted(linked.glob("jars/*.jar")))), *sources],
        check=True,
    )
    with zipfile.ZipFile(out, "w") as jar:
        jar.writestr(zipfile.ZipInfo("META-INF/MANIFEST.MF"), "Manifest-Version: 1.0\nPremain-Class: HearthAgent\n")
        for path in sorted(Path(classes).rglob("*.class")):
            jar.writestr(zipfile.ZipInfo(str(path.relative_to(classes))), path.read_bytes())
