# shellcheck shell=bash
# Launchers for the PHP and the Ruby of Debian's packages, which scripts/packages.sh has unpacked into a folder.

# launcher FILE WORD... writes a script that runs a command with the caller's arguments.
launcher() {
	printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "${@:2}")" >"$1.new"
	chmod +x "$1.new" && mv "$1.new" "$1"
}

joined() { printf '%s\n' "$@" | paste -sd : -; }

# own_loader ROOT sets LOADER to the words that run a program with the unpacked libraries.
own_loader() {
	local loader
	loader=$({ compgen -G "$1/lib/*-linux-*/ld-linux*.so.*" || compgen -G "$1/usr/lib/*-linux-*/ld-linux*.so.*"; } | first_line)
	LOADER=("$loader" --library-path "$(joined "$1"/{,usr/}lib/*-linux-*)")
}

# php_launcher ROOT FILE EXTENSIONS [SCRIPT] takes the names of the extensions to load as one word, with spaces between them.
php_launcher() {
	local root=$1 options=() name
	own_loader "$root"
	for name in $3; do options+=(-d "extension=$name"); done
	launcher "$2" "${LOADER[@]}" "$(compgen -G "$root/usr/bin/php[0-9]*" | first_line)" -n -d "include_path=$root/usr/share/php" \
		-d "extension_dir=$(compgen -G "$root/usr/lib/php/20*" | first_line)" "${options[@]}" "${@:4}"
}

# ruby_launcher ROOT FILE [SCRIPT]
ruby_launcher() {
	local root=$1
	own_loader "$root"
	launcher "$2" env "RUBYLIB=$(joined "$root"/usr/lib/{,*-linux-*/}ruby/{vendor_ruby,vendor_ruby/[0-9]*,[0-9]*})" \
		"GEM_PATH=$(joined "$root"/usr/{share,lib/*-linux-*}/rubygems-integration/* "$root"/usr/lib/ruby/gems/*)" \
		"MARIADB_PLUGIN_DIR=$(compgen -G "$root/usr/lib/*-linux-*/libmariadb3/plugin")" \
		"${LOADER[@]}" "$(compgen -G "$root/usr/bin/ruby[0-9]*" | first_line)" "${@:3}"
}
