"""Sets up a new Superset, and makes the requests of its UI for a chart. The argument is a SQLAlchemy URL."""

import os
import pathlib
import secrets
import sys
import tempfile

home = pathlib.Path(tempfile.mkdtemp())
config = home / "superset_config.py"
config.write_text(f"""import datetime
SECRET_KEY = {secrets.token_hex()!r}
WTF_CSRF_ENABLED = False
LOG_LEVEL = "WARNING"
TEST_DATABASE_CONNECTION_TIMEOUT = datetime.timedelta(minutes=5)  # a busy host starts an executor slowly
""")
os.environ.update(SUPERSET_HOME=str(home), SUPERSET_CONFIG_PATH=str(config))

import flask_migrate  # noqa: E402 (Superset reads those variables when it is imported)
from superset.app import create_app  # noqa: E402

app = create_app()
with app.app_context():
    flask_migrate.upgrade()
    app.appbuilder.add_permissions(update_perms=True)
    users = app.appbuilder.sm
    users.sync_role_definitions()
    users.add_user("admin", "A", "A", "admin@example.org", users.find_role("Admin"), "admin")

browser = app.test_client()
browser.post("/login/", data={"username": "admin", "password": "admin"})


def api(path, body=None):
    response = browser.open("/api/v1/" + path, method="POST" if body else "GET", json=body)
    assert response.status_code < 300, (path, response.status_code, response.text)
    return response.json


database = api("database/", {"database_name": "Hearth", "sqlalchemy_uri": sys.argv[1]})["id"]
print("schemas:", sorted(api(f"database/{database}/schemas/")["result"]))
tables = api(f"database/{database}/tables/?q=(schema_name:shop)")["result"]
print("tables:", sorted((table["value"], table["type"]) for table in tables))
dataset = api("dataset/", {"database": database, "schema": "shop", "table_name": "orders"})["id"]
revenue = {"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": "amount"}, "label": "revenue"}
query = {"columns": ["customer"], "metrics": [revenue], "orderby": [[revenue, False]], "row_limit": 100}
chart = api("chart/data", {"datasource": {"id": dataset, "type": "table"}, "queries": [query]})
print("chart:", chart["result"][0]["data"])
