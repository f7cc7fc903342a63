"""Runs two Jupyter kernels of one user, in a project of e2e.ProjectScript."""

from pathlib import Path

from jupyter_client.manager import start_new_kernel

CELL = """
import hearth_spark, shop
from pyspark.sql.functions import udf

spark = hearth_spark.connect(project="."%s)
print(spark.range(0, 1, 1, 1).select(udf(shop.greet)("id")).collect()[0][0])
"""


class Notebook:
    def __init__(self):
        self.kernel, self.client = start_new_kernel()

    def run(self, cell, *wanted):
        """Returns the cell's output or error, which must contain the wanted texts."""
        messages = []
        self.client.execute_interactive(cell, output_hook=lambda message: messages.append(message["content"]))
        output = "".join(m.get("text", "") + m.get("evalue", "") for m in messages)
        print(output, flush=True)
        assert all(text in output for text in wanted), f"want {wanted} from {cell}"
        return output

    def server(self):
        return self.run("print(spark.conf.get('spark.app.id'))", "app-")


def edit(greeting):
    Path("src/shop/greeting.txt").write_text(greeting)


first, second = Notebook(), Notebook()
first.run("import os, pyspark.sql.connect.session; before = dict(os.environ)")
# A full PySpark needs this variable to use Spark Connect. pyspark-client needs none.
first.run("if not pyspark.util.is_remote_only(): before['SPARK_CONNECT_MODE_ENABLED'] = '1'")
first.run("before['SPARK_CONNECT_PROGRESS_BAR_ENABLED'] = '1'")  # PySpark has no other switch for its progress bar
first.run(CELL % "", "waiting for driver-", "hello 1st")
first.run("print(os.environ.items() ^ before.items())", "set()")
first.run("print(spark is hearth_spark.connect(project='.'))", "True")
second.run(CELL % "", "hello 1st")
server = first.server()
assert second.server() == server

edit("hi")
first.run(CELL % "", "changes to src/shop/greeting.txt", "hi 1st")
second.run(CELL.splitlines()[-1], "'src/shop/greeting.txt' has changed on your machine")
assert first.server() == second.server() == server
first.run(CELL % ", restart=True", "hi 1st")
second.run("spark.range(1).count()", "replaced by driver-")
second.run(CELL % "", "hi 1st")

second.kernel.shutdown_kernel()
edit("hello")
first.run(CELL % "", "hello 1st")
first.run("import importlib.metadata as m; spark.range(1).select(udf(lambda: m.version('shop'))()).show()", "0.1.0")

first.run("spark.range(0, 7, 1, 1).createTempView('week')")
input("kill the master\n")
first.run("print(len(spark.table('week').collect()), 'days')", "7 days")
first.kernel.shutdown_kernel()
