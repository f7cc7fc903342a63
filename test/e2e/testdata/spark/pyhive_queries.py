"""Runs statements through SQLAlchemy on one connection, and prints the first rows of each.

The first argument is a URL. These statements are special:

    !COMMAND  runs in a shell
    @SQL      runs on a connection of its own
    #SQL      prints the number of rows, and the last one
    tables    lists those of the schema shop
    check     checks the connection as a JDBC pool does, until that fails
"""

import subprocess
import sys
import time

import sqlalchemy
from TCLIService import ttypes
from thrift.Thrift import TApplicationException


def check(hive):
    request = ttypes.TGetInfoReq(hive.sessionHandle, ttypes.TGetInfoType.CLI_DBMS_VER)
    try:
        while True:
            hive.client.GetInfo(request)
            time.sleep(0.5)
    except TApplicationException as error:
        print("check:", error, flush=True)


engine = sqlalchemy.create_engine(sys.argv[1], poolclass=sqlalchemy.pool.NullPool)
with engine.connect() as connection:
    for statement in sys.argv[2:]:
        if statement.startswith("!"):
            subprocess.run(statement[1:], shell=True, check=True)
        elif statement.startswith("@"):
            with engine.connect() as other:
                print(other.exec_driver_sql(statement[1:]).fetchall(), flush=True)
        elif statement.startswith("#"):
            rows = connection.exec_driver_sql(statement[1:]).fetchall()
            print(len(rows), "rows, the last", rows[-1], flush=True)
        elif statement == "tables":
            print(sorted(sqlalchemy.inspect(connection).get_table_names("shop")), flush=True)
        elif statement == "check":
            check(connection.connection)
        else:
            result = connection.exec_driver_sql(statement)
            print(str(result.fetchmany(3))[:300], flush=True)
            result.close()
