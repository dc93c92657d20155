#!/usr/bin/env bash
# Writes the bytes in values/ anew: write.sh DIR, where DIR is a pair that scripts/services.sh started. See README.md for what must be installed.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one
cd "$(dirname "${BASH_SOURCE[0]}")"
eval "$(../../../scripts/services.sh env "$1")"
out=$PWD/values
rm -rf "$out" && mkdir "$out"
MYSQL_PWD=$QUIESCE_TEST_MYSQL_PASSWORD mysql -h "$QUIESCE_TEST_MYSQL_HOST" -P "$QUIESCE_TEST_MYSQL_PORT" -u "$QUIESCE_TEST_MYSQL_USER" --default-character-set=utf8mb4 \
	"$QUIESCE_TEST_MYSQL_DATABASE" <table.sql
go run ./go "$out"
php laravel/write.php "$out"
php laravel/session.php "$out"
/usr/bin/python3 django/write.py "$out"
/usr/bin/python3 django/write.py "$out" naive
ruby rails/write.rb "$out"
java -cp "/usr/share/java/*:$FASTJSON2_JAR" spring/Write.java "$out"
