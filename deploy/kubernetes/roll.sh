#!/bin/sh
# roll.sh replaces the outdated pods of a StatefulSet of updateStrategy OnDelete, one ticket after the other: a pod is deleted when its service's budget
# has room and it has begun to drain, so that it leaves the endpoints in its own time. Several may run at once: the budget is the cluster's.
#
#   kubectl set image statefulset/orders orders=orders:42 && ./roll.sh orders "release 42"
#   kubectl rollout undo statefulset/orders && ./roll.sh orders "back to 41"
#
# Exit codes: 0 all pods are up to date and available; 75 a pod was not available within WITHIN; others are those of kubectl or quiesce, or 1.
set -eu
service=${1:?name of the service and of its StatefulSet}
reason=${2:?reason}
within=${WITHIN:-30m} # for each wait

fail() {
	echo "roll.sh: $2" >&2
	exit "$1"
}

seconds=$(echo "$within" | sed -nE '/^([1-9][0-9]*[hms])+$/{s/h/*3600+/g;s/m/*60+/g;s/s/+/g;s/$/0/;p;}')
[ -n "$seconds" ] || fail 1 "WITHIN=$within is not a time such as 90s or 1h30m"

# await WHAT CONDITION asks until the condition has set $holds. Called as the loop's test, a failure in it would not end the script.
await() {
	deadline=$(($(date +%s) + $seconds)) holds=
	while :; do
		"$2"
		[ -z "$holds" ] || return 0
		[ "$(date +%s)" -lt "$deadline" ] || fail 75 "$1 after $within"
		sleep 1
	done
}

observed() {
	state=$(kubectl get statefulset "$service" -o jsonpath='{.metadata.generation} {.status.observedGeneration} {.status.updateRevision}')
	set -- $state
	if [ $# = 3 ] && [ "$1" = "$2" ]; then revision=$3 holds=yes; fi
}

available() {
	state=$(quiesce service show "$service" -o json)
	case $state in *'"unavailable": 0,'*) holds=yes ;; esac
}

# outdated READY prints the pods of other revisions that are ready (1), or are not (0).
outdated() { echo "$pods" | awk -v revision="$revision" -v ready="$1" '$2 != revision && ($3 == "True") == ready { print $1 }'; }

replace() {
	quiesce instance drain "$service/$1" --intent restart --reason "$reason" --wait=granted --within "$within" || {
		code=$?
		if [ $code = 75 ]; then quiesce instance undo "$service/$1" || true; fi # or it would stop later, when nobody deletes its pod
		fail $code "stopped before $1; quiesce why $service says why"
	}
	kubectl delete pod "$1" --wait=false
}

await "Kubernetes has not taken up the template of $service" observed
pods=$(kubectl get pods -l "app=$service" -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.labels.controller-revision-hash} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}')
[ -n "$pods" ] || fail 1 "no pod has the label app=$service"

# Pods that are not ready come first: they may hold the place in the budget for which the others would wait.
for pod in $(outdated 0); do
	instances=$(quiesce instance ls --service "$service" --all)
	if echo "$instances" | awk -v name="$service/$pod" '$1 == name && $2 !~ /^(left|lost|forced)$/ { live = 1 } END { exit !live }'; then
		replace "$pod"
	else
		kubectl delete pod "$pod" --wait=false
	fi
done
for pod in $(outdated 1); do
	replace "$pod"
done
# The last one is through when its successor is available: then no place of the budget is taken.
await "instances of $service are still not available" available
