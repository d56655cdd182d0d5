# The actions for PostgreSQL. $1 names one.

# What a restore creates until it is complete.
temporary='^hive_restore(_(new|old)_[0-9]+)?$'

client() {
    psql -XqAtw -v ON_ERROR_STOP=1 -v VERBOSITY=terse "$@"
}

query() {
    PGCLIENTENCODING=UTF8 PGOPTIONS='-c search_path=pg_catalog -c client_min_messages=error' client "$@"
}

# The catalogs that all databases share are not in the encoding of each, so their text must not be converted.
raw_query() {
    query -c 'SET client_encoding = SQL_ASCII' "$@"
}

find_login() {
    is_starting=yes problem="PostgreSQL accepts no connections on port $PGPORT in the container; see the service's logs, or set PGPORT"
    for PGHOST in "$socket" /var/run/postgresql /tmp 127.0.0.1; do
        pg_isready -q -U "${own_user:-postgres}" || continue
        is_starting= problem="no variable of the service has the login of a PostgreSQL superuser; set PGUSER and PGPASSWORD_FILE"
        for PGUSER in "$given_user" "$own_user" postgres; do
            [ -n "$PGUSER" ] || continue
            for PGPASSWORD in "$given_password" "$own_password" "$admin_password"; do
                # While the official image initializes, it runs a temporary server without TCP.
                state=$(query -c "SELECT current_setting('is_superuser'), current_setting('listen_addresses') = ''
                    AND now() < pg_postmaster_start_time() + '$((start_limit / 2)) s'" 2>/dev/null)
                case $state in
                'on|f') return 0 ;;
                'on|t') is_starting=yes problem="PostgreSQL is still being initialized"; return 1 ;;
                esac
            done
        done
    done
    return 1
}

# Prints the statements that create a database like $1 under the name in `hive_database`.
creation() {
    PGDATABASE=$1 raw_query -c "
        SELECT 'SET client_encoding = SQL_ASCII; CREATE DATABASE :\"hive_database\" TEMPLATE template0'
            || format(' ENCODING %L LC_COLLATE %L LC_CTYPE %L', pg_encoding_to_char(encoding), datcollate, datctype)
            || CASE j->>'datlocprovider'
                WHEN 'c' THEN ' LOCALE_PROVIDER libc'
                WHEN 'i' THEN format(' LOCALE_PROVIDER icu ICU_LOCALE %L', coalesce(j->>'datlocale', j->>'daticulocale'))
                WHEN 'b' THEN format(' LOCALE_PROVIDER builtin BUILTIN_LOCALE %L', j->>'datlocale')
                ELSE '' END
            || coalesce(' ICU_RULES ' || quote_literal(j->>'daticurules'), '')
            || format(' TABLESPACE %I;', spcname)
        FROM pg_database d JOIN pg_tablespace t ON t.oid = dattablespace, to_jsonb(d) j WHERE datname = current_database()"
}

# The same for its owner, grants and settings, which pg_dump can only give to a database of the same name.
properties() {
    PGDATABASE=$1 raw_query -c "
        WITH d AS (SELECT oid AS id, *, ' DATABASE :\"hive_database\" ' AS it FROM pg_database WHERE datname = current_database())
        SELECT statement || ';' FROM (
            SELECT 0, 'SET client_encoding = SQL_ASCII'
            UNION ALL SELECT 1, format('ALTER%sOWNER TO %I', it, pg_get_userbyid(datdba)) FROM d
            UNION ALL SELECT 2, format('ALTER%sCONNECTION LIMIT %s IS_TEMPLATE %s', it, datconnlimit, datistemplate::text) FROM d
            UNION ALL SELECT 3, format('COMMENT ON%sIS %L', it, shobj_description(id, 'pg_database')) FROM d
            UNION ALL SELECT 4, format('REVOKE ALL ON%sFROM PUBLIC, %I', it, pg_get_userbyid(datdba)) FROM d WHERE datacl IS NOT NULL
            UNION ALL SELECT 5, format('GRANT %s ON%sTO %s%s', privilege_type, it,
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END,
                CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM d, aclexplode(datacl)
            UNION ALL SELECT 6, format('ALTER%s%sSET %I TO %s',
                CASE WHEN setrole <> 0 THEN format(' ROLE %I IN', pg_get_userbyid(setrole)) END, it, key,
                CASE WHEN key !~ '^(search_path|temp_tablespaces|.*_preload_libraries)\$' THEN quote_literal(content)
                    WHEN content IN ('', '\"\"') THEN quote_literal('') ELSE content END)
                FROM d JOIN pg_db_role_setting ON setdatabase = id, unnest(setconfig) setting,
                    split_part(setting, '=', 1) key, substr(setting, length(key) + 2) content
        ) s (position, statement) ORDER BY position, statement"
}

connect() {
    printf '%s\n' '\connect -reuse-previous=on :hive_connection'
}

# For single quotes, in psql and in a connection string.
escaped() {
    printf '%s\n' "$1" | sed "s/[\\\\']/\\\\&/g"
}

save() {
    boundary=$1
    # A connection limit of -2 marks a database that is partly dropped.
    names=$(query -c "SELECT datname FROM pg_database
        WHERE datname <> 'template0' AND datname !~ '$temporary' AND datconnlimit <> -2 ORDER BY 1") || exit
    part roles
    pg_dumpall -w --roles-only --encoding=UTF8 --database=template1 || exit
    printf '%s\n' "$names" | while IFS= read -r name; do
        # hive leaves this part out, and names a temporary database.
        part name
        printf "\\\\set hive_database '%s'\n" "$(escaped "$name")"
        printf "\\\\set hive_connection '%s'\n" "$(escaped "dbname='$(escaped "$name")'")"
        part "database $name" && creation "$name" && connect && PGDATABASE=$name pg_dump -w && properties "$name" ||
            fail "database $name could not be saved"
    done
}

interrupt() {
    query -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE application_name = '$PGAPPNAME' AND pid <> pg_backend_pid()" >/dev/null
}

# Ends an earlier restore and removes what it has left.
clean() {
    interrupt || exit
    query >/dev/null <<END
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname ~ '$temporary';
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname) FROM pg_database WHERE datname ~ '$temporary' AND datistemplate \gexec
SELECT format('DROP DATABASE %I', datname) FROM pg_database WHERE datname ~ '$temporary' \gexec
END
}

databases() {
    query -c 'SELECT datname FROM pg_database'
}

load() {
    sparing "$(query -c 'SHOW data_directory')" client >/dev/null
}

# Prints the name of the database in an archive of `pg_dump --format=custom`.
archive_name() {
    LC_ALL=C pg_restore --list | sed -n 's/^; *dbname: //p'
    cat >/dev/null
}

# Loads such an archive between the statements $2 and $3. It gets the properties of database $1, if the server has that.
load_archive() {
    head='CREATE DATABASE :"hive_database" TEMPLATE template0;' tail=
    if databases | grep -qxF -e "$1"; then
        head=$(creation "$1") && tail=$(properties "$1") || exit
    fi
    { printf '%s\n' "$2" "$head" && connect && pg_restore --file=- && printf '%s\n' "$tail" "$3"; } | load
}

# The database hive_restore exists only if everything was loaded.
switch() {
    PGDATABASE=hive_restore client >/dev/null
    status=$?
    [ $status != 3 ] || fail "the data is unchanged"
    return $status
}

command -v psql >/dev/null && command -v pg_dump >/dev/null ||
    fail "psql and pg_dump are not on the PATH of the service, which \`dump: postgres\` needs"
case ${PGHOST-} in /*) socket=$PGHOST ;; *) socket=/var/run/postgresql ;; esac
given_user=$(value PGUSER)
given_password=$(value PGPASSWORD)
own_user=$(value POSTGRES_USER POSTGRESQL_USERNAME POSTGRESQL_USER POSTGRES_USERNAME)
own_password=$(value POSTGRES_PASSWORD POSTGRESQL_PASSWORD)
admin_password=$(value POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD POSTGRESQL_ADMIN_PASSWORD)
PGPORT=$(value PGPORT POSTGRESQL_PORT_NUMBER POSTGRES_PORT_NUMBER)
unset PGHOSTADDR PGSERVICE PGCLIENTENCODING PGOPTIONS
export PGHOST PGUSER PGPASSWORD PGPORT="${PGPORT:-5432}" PGDATABASE=template1 PGAPPNAME=hive-dump
log_in </dev/null
"$@"
