# A client on the host $client.
client=p-hive0

# request PATH [CURL OPTIONS]: prints the response, and retries until the site serves it.
request() {
    path=$1
    shift
    hive ssh -t "$client" -- curl -fsSk --resolve trac.compose.example:443:192.168.82.100 -b cookies -c cookies \
        --max-time 90 --retry 90 --retry-delay 3 --retry-all-errors "$@" "https://trac.compose.example$path"
}

# upload TEXT: logs in, and attaches the text to the start page.
upload() {
    hive exec trac_web -- cat /run/secrets/admin_password | sed 's/^/user=admin:/' | request /login --digest -K - >/dev/null
    token=$(request /attachment/wiki/WikiStart/ -G -d action=new | sed -n 's/.*__FORM_TOKEN" value="\([0-9a-f]*\).*/\1/p')
    echo "$1" | hive ssh -t "$client" -- tee "$1.txt"
    request /attachment/wiki/WikiStart/ -F "__FORM_TOKEN=$token" -F action=new -F replace=on -F "attachment=@$1.txt"
}

# has_upload TEXT: needs both the row in the database and the file.
has_upload() { [ "$(request "/raw-attachment/wiki/WikiStart/$1.txt")" = "$1" ]; }
