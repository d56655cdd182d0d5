"""Records each visit in PostgreSQL, and greets the client by its address. /ping needs no database."""

import signal
import socket
import sys
from contextlib import closing
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2

PASSWORD: str = Path("/run/secrets/db_password").read_text()


@cache
def database() -> str:
    """Looks up the database once, because Docker's DNS server does not respond while dockerd is stalled."""
    return socket.gethostbyname("db")


def commit(statement: str, *values: str) -> int:
    """Commits a statement, and returns the number of visits."""
    # Without the timeouts, a request would wait for a failed host for minutes.
    connection = psycopg2.connect(
        host=database(), user="app", password=PASSWORD, connect_timeout=5, tcp_user_timeout=5000, keepalives_idle=5
    )
    with closing(connection), connection, connection.cursor() as cursor:
        cursor.execute(statement, values)
        cursor.execute("SELECT count(*) FROM visits")
        return cursor.fetchone()[0]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/ping":
            self.send_response(204)
            self.end_headers()
            return
        client = self.headers.get("X-Forwarded-For", self.client_address[0])
        try:
            visit = commit("INSERT INTO visits (client) VALUES (%s)", client)
        except (OSError, psycopg2.Error) as error:
            database.cache_clear()
            self.log_error("database: %s", error)
            self.send_error(503, "The database is unavailable")
            return
        body = f"Hello, {client}. This is visit {visit}.\n".encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if sys.argv[1:] == ["migrate"]:
    commit("CREATE TABLE IF NOT EXISTS visits (id bigserial PRIMARY KEY, client inet NOT NULL)")
else:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with ThreadingHTTPServer(("", 8000), Handler) as server:
        # Exiting then waits for the requests in progress.
        server.daemon_threads = False
        server.serve_forever()
