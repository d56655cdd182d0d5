# The actions for MySQL and MariaDB. $1 names one.

# What a restore creates until it is complete.
temporary='^hive_restore(_(new|old)_[0-9]+)?$'
unchanged='the data is unchanged'
newline='
'

connected() {
    program=$1
    shift
    "$program" --host="$host" ${port:+--port="$port"} --user="$user" --default-character-set=utf8mb4 --max-allowed-packet=1G "$@"
}

client() {
    connected "$client_program" --batch --raw --skip-column-names --binary-mode --comments $discreet "$@"
}

query() {
    client --execute="$1" </dev/null
}

# Runs the statements in $1. The rest are options.
run() {
    statements=$1
    shift
    printf '%s\n' "$statements" | client "$@"
}

# Tries user $1 with each of the passwords that follow, on the socket and then on TCP. Statement $2 must succeed.
try_login() {
    user=$1 test=$2
    shift 2
    for host in localhost 127.0.0.1; do
        port=
        [ $host = localhost ] || port=$tcp_port
        for MYSQL_PWD; do
            # While the official images initialize, they run a temporary server without TCP.
            case $(query "$test; SELECT CONCAT('tcp=', 1 - @@skip_networking)" 2>&1) in
            *tcp=1*) return 0 ;;
            *tcp=0*) [ $waited -lt $((start_limit / 2)) ] || return 0 ;;
            *ERROR\ 1[0-9][0-9][0-9]*) is_up=yes ;;
            esac
        done
    done
    return 1
}

find_login() {
    is_up= is_root=yes
    try_login "${root_user:-root}" 'SELECT 1 FROM mysql.user LIMIT 0' "$root_password" "$given_password" '' && return
    is_root=
    [ -z "$is_up" ] || [ -z "$own_user" ] || ! try_login "$own_user" 'DO 0' "$own_password" '' || return 0
    problem="no variable of the service has a login that works; set MYSQL_ROOT_PASSWORD or its _FILE to the password of root"
    # That temporary server also refuses logins until it has its accounts.
    if [ -z "$is_up" ]; then
        is_starting=yes problem="the server accepts no connections in the container; see the service's logs"
    elif [ $waited -lt $((start_limit / 2)) ] && ! host=127.0.0.1 port=$tcp_port query 'DO 0' 2>&1 | grep -q 'ERROR 1'; then
        is_starting=yes
    fi
    return 1
}

login_kind() {
    if [ -n "$is_root" ]; then echo root; else echo user; fi
}

databases() {
    query "SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT REGEXP '$temporary'
        AND schema_name NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')
        AND schema_name NOT LIKE '#mysql50#%' AND schema_name <> 'lost+found' ORDER BY 1"
}

# Dumps the databases that are named in $1, one in each line. The rest are options.
dump() {
    list=$1
    shift
    [ -n "$list" ] || return 0
    # MySQL would record the transactions that it has executed, and refuse that when the dump is restored.
    ! "$dump_program" --help | grep -q -e --set-gtid-purged || set -- --set-gtid-purged=OFF "$@"
    (
        IFS=$newline
        set -f
        connected "$dump_program" --single-transaction --no-tablespaces --routines --events --triggers "$@" --databases -- $list
    )
}

# Prints statements that create the missing accounts and give all of them their grants. None changes a password.
accounts() {
    [ -n "$is_root" ] || return 0
    own="user NOT IN ('$user', 'root', '', 'healthcheck', 'mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema')"
    account="CONCAT(QUOTE(user), '@', QUOTE(host))"
    case $(query 'SELECT VERSION()') in
    *MariaDB*)
        # Even root can grant only the roles that it administers.
        me="SUBSTRING_INDEX(CURRENT_USER(), ''@'', -1), SUBSTRING_INDEX(CURRENT_USER(), ''@'', 1)"
        query "SELECT CONCAT('CREATE ROLE IF NOT EXISTS ', QUOTE(user), '; REPLACE INTO mysql.roles_mapping VALUES ($me, ',
            QUOTE(user), ', ''Y''); FLUSH PRIVILEGES;') FROM mysql.user WHERE is_role = 'Y' AND user <> 'PUBLIC'" || exit
        requests="SELECT CONCAT('SHOW CREATE USER ', $account, ';') FROM mysql.user WHERE $own AND is_role = 'N';
            SELECT CONCAT('SHOW GRANTS FOR ', IF(is_role = 'N', $account, IF(user = 'PUBLIC', user, QUOTE(user))), ';') FROM mysql.user WHERE $own"
        ;;
    *)
        requests="SELECT '/*!80017 SET print_identified_with_as_hex = ON */;';
            SELECT CONCAT('SHOW CREATE USER ', $account, ';') FROM mysql.user WHERE $own;
            SELECT CONCAT('SHOW GRANTS FOR ', $account, ';') FROM mysql.user WHERE $own;
            /*!80000 SELECT CONCAT('SELECT ', QUOTE(CONCAT('ALTER USER ', $account, ' DEFAULT ROLE ',
                GROUP_CONCAT(QUOTE(default_role_user), '@', QUOTE(default_role_host)))), ';') FROM mysql.default_roles
                WHERE $own GROUP BY user, host */"
        ;;
    esac
    requests=$(query "$requests") && lines=$(run "$requests") || exit
    printf '%s\n' "$lines" | sed -E -e '/^$/d' -e 's/$/;/' -e 's/^CREATE USER /&IF NOT EXISTS /' \
        -e '/^CREATE USER /s/ DEFAULT ROLE `.*` REQUIRE / REQUIRE /' \
        -e '/^GRANT /s/ IDENTIFIED (BY|VIA) .* WITH GRANT OPTION.*/ WITH GRANT OPTION;/' -e '/^GRANT /s/ IDENTIFIED (BY|VIA) .*/;/'
}

# An ordinary user sees only its own databases, but each database is a directory.
require_all() {
    directory=$(query 'SELECT @@datadir') || exit
    advice="set MYSQL_ROOT_PASSWORD or its _FILE to the password of root"
    [ -r "$directory" ] || fail "user $user cannot determine whether it has all databases; $advice"
    count=0
    for path in "$directory"/*/; do
        path=${path%/}
        case ${path##*/} in '#'* | lost+found | mysql | performance_schema | sys) ;; *) count=$((count + 1)) ;; esac
    done
    [ $count -le "$(databases | wc -l)" ] || fail "user $user cannot read all $count databases; $advice"
}

save() {
    boundary=$1
    [ -n "$is_root" ] || require_all
    names=$(databases) || exit
    part databases
    dump "$names" || exit
    part accounts
    accounts
}

quoted() {
    printf "CONCAT('\`', REPLACE(%s, '\`', '\`\`'), '\`')" "$1"
}

# Ends the other connections to the databases whose name meets condition $1. Their transactions would block the restore.
disconnect() {
    query "SELECT CONCAT('KILL ', id, ';') FROM information_schema.processlist WHERE $1 AND id <> CONNECTION_ID()" |
        client --force 2>/dev/null
}

interrupt() {
    disconnect "db REGEXP '$temporary'"
}

# Waits for the switch of an earlier restore, and removes what that has left.
clean() {
    interrupt
    statements=$(query "DO GET_LOCK('hive_restore', 86400);
        SELECT CONCAT('DROP DATABASE ', schema_name, ';') FROM information_schema.schemata WHERE schema_name REGEXP '$temporary'") || exit
    run "SET foreign_key_checks = 0; $statements"
}

load() {
    sparing "$(query 'SELECT @@datadir')" client >/dev/null
}

# Prints the tables of the database that is named $1 in hex, quoted.
tables() {
    query "SELECT $(quoted table_name) FROM information_schema.tables WHERE HEX(table_schema) = '$1' AND table_type <> 'VIEW'"
}

# Prints the definitions of the databases in $1. A damaged server must not prevent its restore.
definitions() {
    dump "$1" --no-data --force 2>/dev/null
    true
}

# Drops everything but the tables from the databases in `schemas`.
drop_objects() {
    drop() {
        echo "SELECT CONCAT('DROP ', $1, ' IF EXISTS ', $(quoted "$2_schema"), '.', $(quoted "$2_name"), ';')
            FROM information_schema.$3 WHERE HEX($2_schema) IN ($schemas);"
    }
    drops=$(query "$(drop "'EVENT'" event events; drop "'VIEW'" table views; drop routine_type routine routines; drop "'TRIGGER'" trigger triggers)") || return
    disconnect "HEX(db) IN ($schemas)"
    [ -z "$drops" ] || run "SET lock_wait_timeout = 60; $drops"
}

# A grant on a table, column or routine can outlast its object. An account that exists needs no plugin that is gone.
grant() {
    ! run "$1" --force 2>&1 | grep '^ERROR' | grep -Ev '^ERROR (1146|1054|1305|1524) ' >&2
}

# Replaces the live tables by the loaded ones in one statement, and then the other objects. If that fails, it goes back.
# Standard input assigns the variables. Nothing starts before all of it has arrived, and then nothing needs the caller.
switch() {
    is_complete=
    eval "$(cat)" && [ -n "$is_complete" ] || fail "$unchanged"
    old_accounts=$(accounts) || fail "$unchanged"
    is_moved=
    # Views need their definers, and grants need their objects.
    errors=$({
        grant "$new_accounts" 2>/dev/null
        drop_objects && run "$forward" || exit 1
        run "$new_objects" && grant "$new_accounts" || exit 2
    } 2>&1)
    case $? in 0) return 0 ;; 2) is_moved=yes ;; esac
    more=$({
        drop_objects && { [ -z "$is_moved" ] || run "$back"; } && run "$old_objects" --force && grant "$old_accounts"
    } 2>&1) || fail "$errors; returning to the old data failed too: $more"
    fail "$errors; $unchanged"
}

# For a user who can create no second database: loads the dump of $2 in place, and the present data again if that fails.
# It starts only once standard input has arrived up to the line $1.
replace() {
    directory=$(mktemp -d) || fail "$unchanged"
    trap 'rm -rf "$directory"' EXIT
    cat >"$directory/new" && [ "$(tail -n 1 "$directory/new")" = "$1" ] && {
        echo "DO GET_LOCK('hive_restore', 86400);"
        dump "$2" --add-drop-database
    } >"$directory/old" || fail "without the password of root, $directory must hold the old and the new dump; $unchanged"
    disconnect 'db IS NOT NULL'
    errors=$(client <"$directory/new" 2>&1 >/dev/null) && return
    more=$(client <"$directory/old" 2>&1 >/dev/null) || fail "$errors; returning to the old data failed too: $more"
    fail "$errors; $unchanged"
}

client_program=$(command -v mariadb || command -v mysql) && dump_program=$(command -v mariadb-dump || command -v mysqldump) ||
    fail "neither mariadb and mariadb-dump nor mysql and mysqldump are on the PATH of the service, which \`dump\` needs"
# MariaDB would print a statement that fails, with its data.
discreet=$("$client_program" --help | grep -q -e --print-query-on-error && echo --skip-print-query-on-error)
root_user=$(value MARIADB_ROOT_USER MYSQL_ROOT_USER)
root_password=$(value MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
given_password=$(value MYSQL_PWD)
own_user=$(value MARIADB_USER MYSQL_USER)
own_password=$(value MARIADB_PASSWORD MYSQL_PASSWORD)
tcp_port=$(value MARIADB_PORT_NUMBER MYSQL_PORT_NUMBER MYSQL_TCP_PORT)
unset MYSQL_HOST MARIADB_HOST
export MYSQL_PWD
log_in </dev/null
"$@"
