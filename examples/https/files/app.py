"""Records each visit in PostgreSQL, and greets the client by its address."""

from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2

PASSWORD: str = Path("/run/secrets/db_password").read_text()


def record_visit(client: str) -> int:
    """Returns the number of visits, once this one is committed."""
    # Without the timeouts, a request would wait for a failed host for minutes.
    connection = psycopg2.connect(
        host="db", user="app", password=PASSWORD, connect_timeout=5, tcp_user_timeout=5000, keepalives_idle=5
    )
    with closing(connection), connection, connection.cursor() as cursor:
        cursor.execute("INSERT INTO visits (client) VALUES (%s)", [client])
        cursor.execute("SELECT count(*) FROM visits")
        return cursor.fetchone()[0]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        client = self.headers.get("X-Forwarded-For", self.client_address[0])
        try:
            body = f"Hello, {client}. This is visit {record_visit(client)}.\n".encode()
        except psycopg2.Error as error:
            self.log_error("database: %s", error)
            self.send_error(503, "The database is unavailable")
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
