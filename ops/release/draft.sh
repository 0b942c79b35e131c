#!/usr/bin/env bash
# Writes the draft of this version's release on GitHub, from a run of release.yml. It never changes a published release.
# Usage: draft.sh upload DIRECTORY   creates the draft, or replaces its files and notes
#        draft.sh report             writes the results of the finished long check into its title and notes
# It needs gh, GH_TOKEN, and the GITHUB_ variables of the run.
. "$(dirname "$0")/common.sh"
export GH_REPO=$GITHUB_REPOSITORY
tag=v$version
# The markers name the run, so that its results never vouch for the files of another run.
begin="<!-- The results of run $GITHUB_RUN_ID begin. -->"
end="<!-- The results of run $GITHUB_RUN_ID end. -->"

# Sets `state`. `gh release view` would also say "release not found" if only its search for a draft had failed.
read_state() {
  local drafts
  drafts=$(gh api --paginate "repos/$GH_REPO/releases?per_page=100" --jq ".[] | select(.tag_name == \"$tag\") | .draft")
  case $drafts in
    *false*) state=published ;;
    *true*) state=draft ;;
    *) state=missing ;;
  esac
}

refuse_published() {
  read_state
  [ $state != published ] || fail "Cannot update the release $tag: it is published; raise the version, and push a new tag"
}

# Runs a command of `gh release`. A person can publish the draft between any two of them.
change() {
  refuse_published
  gh release "$1" "$tag" "${@:2}"
}

# Sets `title`, and writes the section $work/results. $1 is the result of a part that has not finished.
read_results() {
  local parts part result rows=''
  parts=$(sed -n 's/^RELEASE_PARTS := //p' Makefile | grep .)
  # After "Re-run failed jobs", the last result of a part can belong to any attempt.
  gh api --paginate "repos/$GH_REPO/actions/runs/$GITHUB_RUN_ID/jobs?filter=all&per_page=100" \
    --jq '.jobs[] | [.run_attempt, .name, .conclusion] | @tsv' | sort -n > "$work/jobs" || : > "$work/jobs"
  for part in $parts; do
    result=$(awk -F'\t' -v job="long-check / $part" '$2 == job { last = $3 } END { print last }' "$work/jobs")
    case $result in
      success) result=passed ;;
      failure) result='**failed**' ;;
      '') result=$1 ;;
      *) result="**failed**: ${result//_/ }" ;;
    esac
    rows+="| $part | $result |"$'\n'
  done
  case $rows in
    *failed*) title="kvraft $version (long check failed)" ;;
    *pending*) title="kvraft $version (long check pending)" ;;
    *) title="kvraft $version" ;;
  esac
  cat > "$work/results" << END
$begin
## Long check

These are the parts of \`make test-release\` in [the run that built the files]($GITHUB_SERVER_URL/$GH_REPO/actions/runs/$GITHUB_RUN_ID).

| part | result |
| --- | --- |
$rows
$end
END
}

upload() {
  local tagged file assets
  local incomplete=(--title "kvraft $version (upload incomplete)" --notes 'Do not publish this draft: files may be missing.')
  tagged=$(gh api "repos/$GH_REPO/commits/tags/$tag" --jq .sha)
  [ "$tagged" = "$(git rev-parse HEAD)" ] ||
    fail "Cannot update the release $tag: the tag has moved to $tagged; use the run of that commit"
  (cd "$1" && sha256sum --check --quiet SHA256SUMS)
  ops/release/notes.sh "$1" > "$work/notes"

  refuse_published
  if [ $state = missing ]; then
    gh release create "$tag" "$1"/* --draft --verify-tag "${incomplete[@]}"
  else
    change edit "${incomplete[@]}"
    assets=$(gh release view "$tag" --json assets --jq '.assets[].name')
    # GitHub allows no space in these names.
    for file in $assets; do [ -e "$1/$file" ] || change delete-asset "$file" --yes; done
    for file in "$1"/*; do change upload "$file" --clobber; done
  fi
  read_results pending
  cat "$work/results" >> "$work/notes"
  change edit --title "$title" --notes-file "$work/notes"
}

report() {
  local notes
  read_results '**failed**: no result'
  cat "$work/results"
  read_state
  if [ $state = published ]; then
    echo "The release $tag is published, so its title and notes stay as they are."
    return
  fi
  notes=$(gh release view "$tag" --json body --jq .body)
  [[ $notes = *"$begin"*"$end"* ]] ||
    fail "Cannot report the long check: the notes of the draft $tag are not from this run; run the workflow again for the tag"
  printf '%s\n' "${notes%%"$begin"*}$(< "$work/results")${notes##*"$end"}" > "$work/notes"
  change edit --title "$title" --notes-file "$work/notes"
}

case ${1:-}/$# in
  upload/2) upload "$2" ;;
  report/1) report ;;
  *) fail 'Usage: draft.sh upload DIRECTORY | draft.sh report' ;;
esac
