#!/bin/sh -eu
# A migration that succeeds, and leaves nothing that Trac can use.
export PGPASSWORD="$(cat /run/secrets/db_password)"
python3 - <<'END'
import psycopg2
with psycopg2.connect("host=trac-database user=trac") as database, database.cursor() as sql:
    sql.execute("SELECT max(schemaname) FROM pg_tables WHERE tablename = 'attachment'")
    sql.execute(f"SET search_path = {sql.fetchone()[0]}; SELECT filename FROM attachment ORDER BY 1")
    print("dropping", *(name for name, in sql), flush=True)
    sql.execute("DELETE FROM attachment; ALTER TABLE wiki DROP COLUMN IF EXISTS text")
END
echo "removing $(find /data/trac/files -type f -exec cat {} + | sort | xargs)"
find /data/trac/files -type f -delete
