"""Queries the directory CLOSED as a BI tool would, on a new connection each time, until it is told of the EVENING.

Each refresh prints the Unix times of its start and its end, and then either the number of closed due times and of their
sums, or its error.

usage: dashboard.py URL CLOSED EVENING
"""

import sys
import time
from pathlib import Path

import sqlalchemy

url, closed, evening = sys.argv[1:]
engine = sqlalchemy.create_engine(url, poolclass=sqlalchemy.pool.NullPool)


def refresh():
    with engine.connect() as connection:
        connection.exec_driver_sql(f"CREATE TEMPORARY VIEW closed (sums INT) USING csv OPTIONS (path '{closed}')")
        days, sums = connection.exec_driver_sql("SELECT count(*), coalesce(sum(sums), 0) FROM closed").one()
        return f"shows {days} {sums}"


while True:
    is_last, began = Path(evening).exists(), int(time.time())
    try:
        result = refresh()
    except Exception as error:  # the test decides whether an event explains it
        result = f"fails: {error!r}"
    print("refresh", began, int(time.time()), result, flush=True)
    if is_last:
        break
    time.sleep(30)
