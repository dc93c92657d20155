#!/usr/bin/env bash
# Boots the systemd of this machine in namespaces of its own, until SIGTERM. It sees a copy of the root file system, whose changes
# stay in memory. It cannot change the settings of the kernel, and starts no service but its journal. It shares the network, so that
# its services can reach servers on loopback. The script needs root.
# usage: machine.sh FOLDER; the file FOLDER/pid then names the process for nsenter --all --target
set -euo pipefail

readonly UNITS=/usr/lib/systemd/system

main() {
	local folder=$1 hierarchy
	hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)
	CGROUP=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/quiesce-machine-$$
	mkdir "$CGROUP" "$folder/memory"
	trap halt EXIT
	(
		echo $BASHPID >"$CGROUP/cgroup.procs"
		exec unshare --mount --pid --uts --ipc --cgroup --kill-child bash "$0" --boot "$folder/memory"
	) &
	until pgrep --parent $! --exact systemd >"$folder/starting"; do
		kill -0 $!
		sleep 0.1
	done
	mv "$folder/starting" "$folder/pid"
	wait
}

halt() {
	echo 1 >"$CGROUP/cgroup.kill"
	while grep -q 'populated 1' "$CGROUP/cgroup.events"; do sleep 0.1; done
	find "$CGROUP" -depth -type d -exec rmdir {} +
}

boot() {
	local device folder
	mount -t tmpfs memory "$1"
	mkdir "$1"/{changes,work,root}
	mount -t overlay root -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/root"
	cd "$1/root"
	mount -t proc proc proc
	mount --bind -o ro proc/sys proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	for folder in dev run tmp etc/systemd .$UNITS .$UNITS-generators; do mount -t tmpfs -o mode=755 empty "$folder"; done
	for device in null zero full random urandom tty; do cp -a /dev/$device dev/; done
	ln -s /proc/self/fd pts/ptmx dev/
	cp $UNITS/*.target $UNITS/systemd-journald.{service,socket} .$UNITS/
	mkdir .$UNITS/sysinit.target.wants former
	ln -s ../systemd-journald.service .$UNITS/sysinit.target.wants/
	pivot_root . former
	umount --lazy former
	mount --make-rshared /
	exec env -i container=quiesce setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-net_admin,-syslog,-audit_control,-bpf \
		/usr/lib/systemd/systemd --unit=multi-user.target
}

if [[ $1 == --boot ]]; then boot "$2"; else main "$1"; fi
