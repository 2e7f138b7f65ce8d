#!/bin/sh
# Fails unless a Deployment runs Weir, and at least two replicas share one exact count. It sends 3 requests through
# the gateway as a new client, and then reads that client's count in every pod. It needs kubectl, curl and jq.
#
# URL must have a limit for each value of HEADER, of at least 3 requests in a fixed window of a minute or longer.
set -eu
[ $# -eq 4 ] || { echo "usage: $0 NAMESPACE DEPLOYMENT URL HEADER" >&2; exit 2; }
namespace=$1 deployment=$2 url=$3 header=$4

fail() {
  echo "FAILED: $1" >&2
  exit 1
}

weir() {
  pod=$1
  shift
  kubectl exec --namespace "$namespace" "$pod" -- weir "$@"
}

selector=$(kubectl get deployment --namespace "$namespace" "$deployment" --output json |
  jq -er '.spec.selector.matchLabels | to_entries | map("\(.key)=\(.value)") | join(",")')
pods=$(kubectl get pods --namespace "$namespace" --selector "$selector" --output json |
  jq -r '.items[].metadata | select(.deletionTimestamp == null) | .name')
set -- $pods
[ $# -ge 2 ] || fail "$deployment has fewer than 2 pods: raise its replicas"
weir "$1" status || fail "$1 does not run Weir with ADMIN_PORT, or reports a problem"

# A window can end between the requests and the readings, but not twice in a row.
for attempt in 1 2; do
  client=check-$(date +%s)-$attempt
  for _ in 1 2 3; do
    curl --silent --show-error --output /dev/null --header "$header: $client" "$url"
  done
  wrong=
  for pod in $pods; do
    count=$(weir "$pod" counter get '*' "*=$client" --json | jq '[.counters[].used] | max // 0')
    [ "$count" = 3 ] || wrong="$pod has counted ${count:-an unknown number} of 3 requests"
  done
  if [ -z "$wrong" ]; then
    echo "OK: $# replicas share one exact count"
    exit 0
  fi
done
fail "$wrong. Check that $url has a limit for each $header, and that all pods use the same Redis"
