#!/bin/sh
# An address hook that replaces the A and AAAA records of a name with the ready nodes, in one dynamic
# update (RFC 2136). A node's label public-ip overrides its address. Needs jq and nsupdate.
# The arguments are the name, and a file such as:
#   server ns1.example.com
#   zone example.com
#   key hmac-sha256:skein SECRET
set -eu
settings=$(cat "$2")
records=$(jq -er --arg name "$1" '.nodes[] | .labels["public-ip"] // .address
  | "update add \($name) 30 \(if contains(":") then "AAAA" else "A" end) \(.)"')

nsupdate <<END
$settings
update delete $1 A
update delete $1 AAAA
$records
send
END
