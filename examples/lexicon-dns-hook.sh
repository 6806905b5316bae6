#!/bin/sh
# A --dns-hook that sets ACME challenge records at a DNS provider. Needs lexicon and dig.
# The file lexicon.env beside it sets PROVIDER and that provider's LEXICON_* variables.
set -eu
action=$1 name=$2 value=$3
cd "$(dirname "$0")"
set -a
. ./lexicon.env
set +a

fail() {
  echo "$1" >&2
  exit 1
}

# The zone is the closest parent that has name servers.
zone=$name servers=
while [ -z "$servers" ]; do
  zone=${zone#*.}
  [ -n "$zone" ] || fail "found no name servers for $name"
  records=$(dig +noall +answer "$zone" NS) || fail "cannot look up the name servers of $zone"
  servers=$(echo "$records" | awk -v zone="$zone" 'tolower($1) == zone && $4 == "NS" { print $5 }')
done

# The value may begin with a dash, so it is joined to its flag.
change_record() {
  lexicon --delegated "$zone" "$PROVIDER" "$1" "$zone" TXT --name="$name" --content="$value"
}

is_served() {
  for server in $servers; do
    dig +short +norecurse "@$server" "$name" TXT | grep -qxF "\"$value\"" || return 1
  done
}

case $action in
present)
  is_served || change_record create
  # Ends before the daemon's limit of ten minutes, so that the cause is reported.
  deadline=$(($(date +%s) + ${PROPAGATION_SECONDS:-540}))
  until is_served; do
    [ "$(date +%s)" -lt "$deadline" ] || fail "$server does not serve the new record of $name"
    sleep 5
  done
  ;;
cleanup) change_record delete ;;
*) fail "usage: $0 present|cleanup NAME VALUE" ;;
esac
