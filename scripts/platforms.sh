#!/usr/bin/env bash
# Runs a command with haproxy, supervisord, supervisorctl and gunicorn on PATH. Unless all are installed, Debian's
# packages are unpacked into the project's cache, which needs no rights and starts no service.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"

# write_launchers HOME_FOLDER writes scripts that run each program with the unpacked libraries. The folder bin appears
# when they are complete.
write_launchers() {
	local root=$1/root name loader libraries words
	loader=$({ compgen -G "$root/lib/*-linux-*/ld-linux*.so.*" || compgen -G "$root/usr/lib/*-linux-*/ld-linux*.so.*"; } | first_line)
	libraries=$(printf '%s\n' "$root"/{,usr/}lib/*-linux-* | paste -sd : -)
	mkdir -p "$1/bin.new"
	for name in haproxy supervisord supervisorctl gunicorn; do
		words=("$root/usr/bin/python3" -s "$root/usr/bin/$name")
		if [[ $name == haproxy ]]; then words=("$root/usr/sbin/haproxy"); fi
		printf '#!/usr/bin/env bash\nPYTHONHOME=%q exec %s"$@"\n' "$root/usr" "$(printf '%q ' "$loader" --library-path "$libraries" "${words[@]}")" >"$1/bin.new/$name"
		chmod +x "$1/bin.new/$name"
	done
	mv "$1/bin.new" "$1/bin"
}

(($# > 0)) || die $EXIT_USAGE "usage: scripts/platforms.sh COMMAND [ARGUMENT...]"
PATH=$PATH:/usr/sbin
if [[ ${QUIESCE_SERVICES:-} == unpack ]] || ! type -P haproxy supervisord supervisorctl gunicorn >/dev/null; then
	if [[ ${QUIESCE_SERVICES:-} == installed ]] || ! type -P apt-get dpkg-deb >/dev/null; then
		die $EXIT_UNAVAILABLE "haproxy, supervisor and gunicorn could be neither found nor fetched: install them."
	fi
	home=$(checked_folder "$(packages_folder)/platforms")
	lock_folder "$home" || die $EXIT_UNAVAILABLE "$home cannot be written; name another folder with QUIESCE_CACHE=."
	if [[ ! -d $home/bin ]]; then
		say "downloading and unpacking haproxy, supervisor and gunicorn into $home (once, no rights needed)..."
		download_debian "$home" haproxy supervisor gunicorn >"$home/unpack.log" 2>&1 </dev/null || die $EXIT_UNAVAILABLE "the download failed; see $home/unpack.log."
		write_launchers "$home"
	fi
	exec 8>&-
	PATH=$home/bin:$PATH
fi
exec "$@"
