#!/usr/bin/env bash
# Searches for bugs until a time budget is spent. Run it through make hunt.
#
# usage: hunt.sh BUDGET RUN [PACKAGE]...
#
# Each step is one go test with a new seed. The kinds of step get equal time, and each goes through its
# packages or fuzz targets in random order. No step starts after the budget. With RUN or packages, only those
# tests run. The command and the output of each failure stay in .cache/hunt.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ ! $1 =~ ^([1-9][0-9]*)([smh])$ ]]; then
	echo "BUDGET=$1: must be a duration such as 90s, 20m or 2h" >&2
	exit 2
fi
declare -A unit=([s]=1 [m]=60 [h]=3600)
budget=$((BASH_REMATCH[1] * unit[${BASH_REMATCH[2]}])) run=$2
shift 2

# functions PREFIX prints "./DIRECTORY NAME" for the selected test functions.
test_files=$($GO list -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}} {{end}}' "${@:-./...}")
functions() {
	echo "${test_files//$PWD/.}" | { xargs -r grep -HoE "^func $1\w+" || true; } | sed -E 's|/[^/]+:func | |' |
		NAME=${run%%/*} awk '$2 != "TestMain" && $2 ~ ENVIRON["NAME"]'
}

declare -A items=() queue=() spent=() steps=()
items[shuffle]=$(functions Test | cut -d' ' -f1 | sort -u)
items[race]=${items[shuffle]}
items[fuzz]=$(functions Fuzz)
if [[ -z $run && $# == 0 ]]; then
	items[chaos]=./test/testcluster items[chaos-race]=./test/testcluster
	# The race detector crashes after the very long virtual time of all simulations in one process.
	items[race]=$(grep -vx ./test/testcluster <<<"${items[race]}")
fi
for kind in "${!items[@]}"; do
	[[ -z ${items[$kind]} ]] || spent[$kind]=0 steps[$kind]=0
done
if ((${#spent[@]} == 0)); then
	echo "RUN=$run matches no test in ${*:-./...}" >&2
	exit 2
fi

# step KIND PACKAGE [FUZZ_TARGET] sets command.
step() {
	local env=("RAPID_SEED=$seed" "HEARTH_SIM_FIRST_SEED=$seed" GOGC=400) flags=(-vet=off -count=1 "-shuffle=$seed" -timeout=20m)
	case $1 in
	shuffle) env+=(HEARTH_SIM_SEEDS=1 RAPID_CHECKS=500) flags+=("-run=$run") ;;
	race) env+=(HEARTH_SIM_SEEDS=1) flags+=("-run=$run") ;;
	chaos*) env+=(HEARTH_SIM_SEEDS=10) flags+=(-run=TestSimChaos_RandomFaults) ;;
	# By default, Go minimizes each input that finds new coverage for up to a minute, which can use all of FUZZTIME.
	fuzz) flags=(-vet=off -run=NONE "-fuzz=^$3\$" "-fuzztime=$FUZZTIME" -fuzzminimizetime=100x) ;;
	esac
	# shellcheck disable=SC2206 # several flags
	[[ $1 != *race ]] || env+=(CGO_ENABLED=1 "GORACE=$GORACE") flags+=($RACE_FLAGS)
	command=(env "${env[@]}" "$GO" test "${flags[@]}" "$2")
}

mkdir -p .cache/hunt
findings=0 SECONDS=0
while ((SECONDS < budget)); do
	kind=$(for k in "${!spent[@]}"; do echo "${spent[$k]} $k"; done | sort -n | sed -n '1s/.* //p')
	[[ -n ${queue[$kind]:-} ]] || queue[$kind]=$(shuf <<<"${items[$kind]}")
	read -ra item <<<"${queue[$kind]}"
	queue[$kind]=$(tail -n +2 <<<"${queue[$kind]}")

	seed=$((RANDOM * 32768 + RANDOM + 1)) start=$SECONDS
	step "$kind" "${item[@]}"
	log=.cache/hunt/$kind-$seed.log
	if { printf '%q ' "${command[@]}" && echo && "${command[@]}"; } >"$log" 2>&1; then
		rm "$log"
		echo "ok    $kind ${item[*]}"
	else
		findings=$((findings + 1))
		echo "FAIL  $kind ${item[*]}: $log"
		head -n 25 "$log" | cut -c -400
	fi
	spent[$kind]=$((${spent[$kind]} + SECONDS - start)) steps[$kind]=$((${steps[$kind]} + 1))
done
for kind in "${!spent[@]}"; do
	echo "$kind: ${steps[$kind]} steps in ${spent[$kind]} s"
done | sort
echo "$findings findings"
((findings == 0))
