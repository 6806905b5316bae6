#!/bin/sh
# An address hook that assigns a Hetzner Cloud floating IP to the preferred node, whose server has
# the node's name. Needs curl and jq. The argument is a file that sets HCLOUD_TOKEN and FLOATING_IP_ID.
set -eu
. "$1"

api() {
  path=$1
  shift
  # On standard input, the token stays out of the process list.
  echo "Authorization: Bearer $HCLOUD_TOKEN" |
    curl --fail --silent --show-error --header @- "$@" "${HCLOUD_ENDPOINT:-https://api.hetzner.cloud/v1}/$path"
}

field() { printf %s "$1" | jq -r "$2"; }
fail() { echo "$1" >&2; exit 1; }

name=$(jq -r .preferred.name)
servers=$(api "servers?name=$name")
server=$(field "$servers" '.servers[0].id')
[ "$server" != null ] || fail "No server has the name $name."

current=$(api "floating_ips/$FLOATING_IP_ID")
[ "$(field "$current" .floating_ip.server)" != "$server" ] || exit 0

# A planned stop proceeds when this script ends, so wait for the move.
result=$(api "floating_ips/$FLOATING_IP_ID/actions/assign" \
  --header 'Content-Type: application/json' --data "{\"server\": $server}")
while [ "$(field "$result" .action.status)" = running ]; do
  sleep 0.5
  result=$(api "actions/$(field "$result" .action.id)")
done
[ "$(field "$result" .action.status)" = success ] || fail "$(field "$result" .action.error.message)"
