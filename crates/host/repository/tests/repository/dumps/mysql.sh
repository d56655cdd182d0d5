# Stands in for the entrypoint of an image of MySQL or MariaDB. $1 is `official`, `bitnami` or `linuxserver`.
set -eu
unset MYSQL_HOST
if command -v mariadbd; then
    server="mariadbd --innodb-log-file-size=8M" client=mariadb
    install="mariadb-install-db --force --skip-test-db --skip-name-resolve --auth-root-authentication-method=normal --innodb-log-file-size=8M"
else
    server="mysqld --mysqlx=0 --innodb-redo-log-capacity=16M" client=mysql install="$server --initialize-insecure"
fi
server="$server --datadir=$DATA --skip-name-resolve --pid-file=/tmp/pid --port=${MARIADB_PORT_NUMBER:-3306}"
if [ ! -d "$DATA/mysql" ]; then
    $install --datadir="$DATA"
    $server --skip-networking &
    until $client -u root -e 'DO 0'; do sleep 0.5; done
    file=${MYSQL_ROOT_PASSWORD_FILE:-${FILE__MYSQL_ROOT_PASSWORD-}} root=${MARIADB_ROOT_USER:-root}
    password=${MYSQL_ROOT_PASSWORD:-${MARIADB_ROOT_PASSWORD:-$(cat "${file:-/proc/sys/kernel/random/uuid}")}}
    {
        echo "DROP USER IF EXISTS root@'127.0.0.1', root@'::1'; CREATE USER $root IDENTIFIED BY '$password'; GRANT ALL ON *.* TO $root WITH GRANT OPTION;"
        echo "CREATE DATABASE shop CHARACTER SET utf8mb4; CREATE USER app IDENTIFIED BY '${MYSQL_PASSWORD:-$MARIADB_PASSWORD}'; GRANT ALL ON shop.* TO app;"
        # The tests' own way in, whatever the variables say.
        echo "CREATE USER tester IDENTIFIED BY 'tester'; GRANT ALL ON *.* TO tester WITH GRANT OPTION;"
        case $1 in
        official) echo "ALTER USER root@localhost IDENTIFIED BY '$password';" ;;
        bitnami) echo "DROP USER root@localhost;" ;;
        esac
    } | $client -u root
    kill $!
    wait
fi
exec $server
