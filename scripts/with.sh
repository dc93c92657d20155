#!/usr/bin/env bash
# Runs a command with a set of other projects' programs on PATH. Unless all of them are installed, their packages are
# unpacked into the project's cache, which needs no rights and starts no service.
# usage: scripts/with.sh release|monitoring|containers|browser|python|node|java|php|ruby COMMAND [ARGUMENT...]
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"
# shellcheck source=scripts/interpreters.sh
. "$REPOSITORY/scripts/interpreters.sh"

(($# > 1)) || die $EXIT_USAGE "$(sed -n 's/^# \(usage: .*\)/\1/p' "$0")"
case $1 in
release) origin=conda wanted=(goreleaser skopeo bsdtar) packages=(goreleaser=2 skopeo libarchive) ;;
monitoring) origin=debian wanted=(prometheus promtool prometheus-alertmanager) packages=(prometheus prometheus-alertmanager) ;;
browser) origin=debian wanted=(chromium) packages=(chromium fonts-inter fonts-dejavu-core) ;;
python) origin=conda wanted=(python3 ruff mypy) packages=(python=3.11 ruff=0.16 mypy=2) ;;
node) origin=conda wanted=(node npm) packages=(nodejs=26) ;;
java) origin=conda wanted=(java javac) packages=(openjdk=17) ;;
php) origin=debian wanted=(phpcs) packages=(php-cli php-codesniffer) ;;
ruby) origin=debian wanted=(rubocop) packages=(ruby rubocop) ;;
containers)
	origin=conda wanted=(kube-apiserver kube-controller-manager kubectl etcd docker-compose helm)
	packages=(kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose kubernetes-helm)
	;;
*) die $EXIT_USAGE "there is no set \"$1\"; use release, monitoring, containers, browser, python, node, java, php or ruby." ;;
esac

can_fetch() {
	[[ ${QUIESCE_SERVICES:-} != installed ]] || return 1
	if [[ $origin == conda ]]; then conda_client; else type -P apt-get dpkg-deb; fi >/dev/null
}

# link_programs FOLDER links only the wanted programs, so that the packages' others hide none of the machine's. The
# folder bin appears when it is complete.
link_programs() {
	local name
	mkdir -p "$1/bin.new"
	for name in "${wanted[@]}"; do
		if [[ -x $1/root/bin/$name ]]; then # a package may have other files of that name further down
			ln -sfn "$1/root/bin/$name" "$1/bin.new/$name" || return 1
			continue
		fi
		ln -sfn "$(find "$1/root" -name "$name" ! -type d -perm -u+x \( -path '*/bin/*' -o -path '*/cli-plugins/*' \) | first_line)" "$1/bin.new/$name" || return 1
	done
	if [[ -L $1/bin.new/prometheus-alertmanager ]]; then wrap_alertmanager "$1/root" "$1/bin.new/prometheus-alertmanager" || return 1; fi
	if [[ -L $1/bin.new/chromium ]]; then wrap_chromium "$1/root" "$1/bin.new/chromium" || return 1; fi
	if [[ -L $1/bin.new/phpcs ]]; then
		php_launcher "$1/root" "$1/bin.new/phpcs" "ctype iconv tokenizer xml simplexml xmlwriter" "$1/root/usr/bin/phpcs" || return 1
	fi
	if [[ -L $1/bin.new/rubocop ]]; then
		ln -sfn ../../share/ruby-unicode-display-width "$1/root/usr/lib/ruby/data" # where it looks if /usr/share lacks these data
		ruby_launcher "$1/root" "$1/bin.new/rubocop" "$1/root/usr/bin/rubocop" || return 1
	fi
	mv "$1/bin.new" "$1/bin"
}

# wrap_chromium ROOT FILE writes a launcher. Chromium starts itself again for each tab, so it finds the unpacked libraries
# and fonts through the environment. The C library is the machine's, which has to match the machine's loader.
wrap_chromium() {
	rm -f "$2" "$1"/{,usr/}lib/*-linux-*/lib{c,m,dl,rt,pthread,resolv}.so.*
	printf '<fontconfig><dir>%s/usr/share/fonts</dir><cachedir>%s/fonts</cachedir><include>%s/etc/fonts/conf.d</include></fontconfig>\n' \
		"$1" "$1" "$1" >"$1/fonts.conf"
	printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q FONTCONFIG_FILE=%q exec %q "$@"\n' \
		"$(printf '%s\n' "$1"/{,usr/}lib/*-linux-*{,/pulseaudio} | paste -sd : -)" "$1/fonts.conf" "$1/usr/lib/chromium/chromium" >"$2" && chmod +x "$2"
}

# wrap_alertmanager ROOT FILE writes a launcher. Debian's build reads its templates from a fixed folder of /usr/share, so
# it gets the unpacked one in mounts of its own.
wrap_alertmanager() {
	rm "$2"
	# shellcheck disable=SC2016 # the launcher expands it
	printf '#!/usr/bin/env bash\nexec unshare --map-root-user --mount sh -ec %q %q "$@"\n' \
		'mount --bind "$0/usr/share" /usr/share; exec "$0/usr/bin/prometheus-alertmanager" "$@"' "$1" >"$2" && chmod +x "$2"
}

if [[ ${QUIESCE_SERVICES:-} == unpack ]] || ! type -P "${wanted[@]}" >/dev/null; then
	home=$(checked_folder "$(packages_folder)/$1")
	lock_folder "$home" || die $EXIT_UNAVAILABLE "$home cannot be written; name another folder with QUIESCE_CACHE=."
	for name in "${wanted[@]}"; do [[ -e $home/bin/$name ]] || rm -rf "${home:?}/bin"; done # the set has grown since the download
	if [[ ! -d $home/bin ]]; then
		can_fetch || die $EXIT_UNAVAILABLE "install ${wanted[*]}; to fetch them needs $([[ $origin == conda ]] && echo micromamba, mamba or conda || echo apt-get)."
		say "downloading and unpacking ${packages[*]} into $home (once, no rights needed)..."
		{ "download_$origin" "$home" "${packages[@]}" && link_programs "$home"; } >"$home/unpack.log" 2>&1 </dev/null ||
			die $EXIT_UNAVAILABLE "the download failed; see $home/unpack.log."
	fi
	exec 8>&-
	PATH=$home/bin:$PATH
fi
exec "${@:2}"
