#!/usr/bin/env bash
# Fails unless the changelog, and the tag of this run of the workflow, have the version of package.json. A rehearsal has no tag.
. "$(dirname "$0")/common.sh"
[ "${GITHUB_REF_TYPE:-}" != tag ] || [ "$GITHUB_REF_NAME" = "v$version" ] ||
  fail "Cannot release $GITHUB_REF_NAME: package.json has the version $version; tag the commit v$version"
[ -n "$(changelog_section)" ] || fail "Cannot release $version: CHANGELOG.md has no section \"## $version\"; add it"
