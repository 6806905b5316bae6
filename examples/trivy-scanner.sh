#!/bin/sh
# A scanner for `skein policy set`: denies images with secrets or with serious vulnerabilities that
# have a fix. Needs Trivy and jq. Its arguments are passed to `trivy image`.
set -eu
request=$(cat)
field() { printf %s "$request" | jq -r ".$1 // empty"; }

if [ -n "$(field insecureRegistry)" ]; then set -- "$@" --insecure; fi
if [ -n "$(field archive)" ]; then
  set -- "$@" --input "$(field archive)"
else
  set -- "$@" --image-src remote "$(field image)"
fi

# If Trivy fails, so does this script: there is no verdict. Its cache allows one process at a time.
flock "$HOME/trivy.lock" trivy image --quiet --disable-telemetry --skip-version-check \
  --severity HIGH,CRITICAL --ignore-unfixed --format json --output "$TMPDIR/report.json" "$@"

jq '[.Results[]? | .Target as $file
      | (.Secrets[]? | "\(.Title) in \($file)"),
        (.Vulnerabilities[]? | "\(.VulnerabilityID) in \(.PkgName)")]
    | {allow: (length == 0), reasons: .[:10]}' "$TMPDIR/report.json"
