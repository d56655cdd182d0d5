#!/bin/sh
# Reports the pending updates of a stage. With --apply, it also installs those of Debian's packages.
# Copy it into the site directory, and run it there every week from cron or CI:
#
#   ./weekly-update.sh production                    report only
#   ./weekly-update.sh --apply production            update hive.lock, test, commit, upgrade and deploy
#   ./weekly-update.sh --apply --no-test production  the same on a machine that cannot run `hive test`
#
# Exit status: 0 if nothing is pending, 100 if something is, 1 after a failure, 2 for wrong usage.
# AUDIT_DATA may name a copy of the security tracker's data.
#
# It never takes a moved tag or a new major version of a database or of Docker, and it pushes no commit.
set -u

apply=false test=true
while :; do
    case ${1-} in
    --apply) apply=true ;;
    --no-test) test=false ;;
    *) break ;;
    esac
    shift
done
case $#:${1-} in
1:[!-]*) stage=$1 ;;
*) echo "usage: $0 [--apply [--no-test]] STAGE" >&2; exit 2 ;;
esac

fail() {
    echo "$0: $1" >&2
    exit 1
}

commit() {
    git diff --quiet HEAD -- hive.lock || git commit --quiet -m "$1" -- hive.lock || fail "hive.lock was not committed"
}

if $apply; then
    changes=$(git status --porcelain -- .) || fail "--apply needs the site in a Git repository"
    [ -z "$changes" ] || fail "the site has uncommitted changes, which --apply would deploy too"
    if ! hive -s "$stage" lock --update || { $test && ! hive -s "$stage" test; }; then
        git checkout --quiet HEAD -- hive.lock
        fail "the update failed before it reached stage $stage, and hive.lock was restored"
    fi
    commit "Update the packages of $stage"
    hive -s "$stage" apply --upgrade --yes
    applied=$?
    commit "Record what $stage runs"
    [ "$applied" = 0 ] || fail "stage $stage is not fully updated; fix the cause and run this again"
fi

status=0
check() {
    echo "== hive $*"
    hive -s "$stage" "$@"
    case $? in
    0) ;;
    100) [ "$status" = 1 ] || status=100 ;;
    *) status=1 ;;
    esac
}
check lock --outdated
check audit --fixable ${AUDIT_DATA:+--data "$AUDIT_DATA"}
check plan
check status
exit "$status"
