#!/bin/bash
# Runs the parts of 'make soak' and records their results; CONTRIBUTING.md says how to use it. The part NAME is the
# Makefile's target part-NAME.
#
#   soak.sh run MINUTES PART...
#   soak.sh status PART...
set -euo pipefail

# The record has a line "PART COMMIT passed|failed TIME" for each run. All work trees of a repository share it.
record=/dev/null
if dir=$(git rev-parse --git-common-dir 2>/dev/null); then record=$dir/soak-results; fi

results() { [[ ! -e $record ]] || cat "$record"; }

# clean_commit prints the commit that is checked out, or nothing if the tree differs from it.
clean_commit() {
	local changes
	if changes=$(git status --porcelain --untracked-files=normal 2>/dev/null) && [[ -z $changes ]]; then
		git rev-parse HEAD
	fi
}

# options prints the Makefile's variables that the caller has set and that can weaken a part, such as SITE or ONLY.
options() {
	compgen -e | grep -Fxf <(grep -oP '\$\(\K[A-Z_]+' Makefile) | grep -vxE 'PARTS|MINUTES|DIR|MAKE' | xargs || true
}

# counted_commit prints the commit for which a run counts, or nothing.
counted_commit() { [[ -n $(options) ]] || clean_commit; }

has_passed() {
	results | awk -v part="$1" -v commit="$(counted_commit)" '
		$1 == part && $2 == commit { last = $3 }
		END { exit last != "passed" }'
}

status() {
	results | awk -v parts="$*" -v commit="$(clean_commit)" '
		$2 == commit { last[$1] = $3; failures[$1] += $3 == "failed" }
		$3 == "passed" { pass[$1] = substr($2, 1, 8) " " $4 }
		END {
			row = "%-16s %-16s %-9s %s\n"
			printf row, "PART", commit == "" ? "ON A DIRTY TREE" : "ON " substr(commit, 1, 8), "FAILURES", "LAST PASSED"
			n = split(parts, list)
			for (i = 1; i <= n; i++) {
				p = list[i]
				printf row, p, p in last ? last[p] : "outstanding", failures[p] + 0, p in pass ? pass[p] : "never"
			}
		}'
}

run_part() {
	local commit result=passed
	commit=$(counted_commit)
	echo "soak: running $1"
	if [[ -n $(options) ]]; then
		echo "soak: the result is not recorded, because these options are set: $(options)"
	elif [[ -z $commit ]]; then
		echo "soak: the result is not recorded, because the tree is not a clean checkout; see 'git status'"
	fi
	make --no-print-directory "part-$1" || result=failed
	if [[ $commit != "$(counted_commit)" ]]; then
		echo "soak: the result is not recorded, because the tree has changed during the run"
	elif [[ -n $commit ]]; then
		echo "$1 $commit $result $(date -u +%FT%RZ)" >>"$record"
	fi
	echo "soak: $1 $result"
	[[ $result == passed ]]
}

run() {
	local minutes=$1 part repeated=() i
	shift
	[[ $minutes =~ ^[0-9]+$ ]] || { echo "soak: MINUTES is '$minutes', it must be a whole number" >&2; exit 2; }
	# Parts get the caller's variables, but no flag of make: with -i each would pass.
	if [[ ${MAKEFLAGS-} == *'-- '* ]]; then MAKEFLAGS=${MAKEFLAGS#*-- }; else unset MAKEFLAGS; fi
	# Bash runs this trap when the part has ended, and before its exit status can be recorded.
	trap 'echo "soak: interrupted; the same command resumes"; exit 130' INT TERM HUP
	trap "status $*" EXIT
	for part; do
		has_passed "$part" || run_part "$part"
		[[ $part == mutate ]] || repeated+=("$part") # mutations have the same result each time
	done
	for ((i = 0; ${#repeated[@]} > 0 && SECONDS < 60 * 10#$minutes; i++)); do
		run_part "${repeated[i % ${#repeated[@]}]}"
	done
}

"$@"
