#!/usr/bin/env python3
"""Compiles a Java agent reproducibly, with the Java compiler that ships with Spark.

usage: build-agent.py SPARK_HOME DIR/Agent.java OUT.jar

The jar has the classes of all sources in DIR.
"""

import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

spark_home, agent, out = map(Path, sys.argv[1:])
jars = Path(spark_home, "jars")
java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
with tempfile.TemporaryDirectory() as classes:
    subprocess.run(
        [java, "-cp", jars / "*", "org.codehaus.commons.compiler.samples.CompilerDemo", "-g:none", "-d", classes]
        + ["-classpath", ":".join(map(str, jars.glob("*.servlet-api-*.jar"))), *agent.parent.glob("*.java")],
        check=True,
    )
    with zipfile.ZipFile(out, "w") as jar:
        jar.writestr(zipfile.ZipInfo("META-INF/MANIFEST.MF"), f"Manifest-Version: 1.0\nPremain-Class: {agent.stem}\n")
        for path in sorted(Path(classes).rglob("*.class")):
            jar.writestr(zipfile.ZipInfo(str(path.relative_to(classes))), path.read_bytes())
