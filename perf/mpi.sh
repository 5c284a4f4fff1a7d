#!/bin/bash
# Collective writes by Open MPI with ROMIO (mpi/write.c) on four mounts of Varve and of MooseFS 3, as root. It prints a table.
# Each rank has a mount and a host name of its own. The job runs in the network of its cluster, which has no way out.
# ROUNDS=3: the table has their medians. TIME=5 and MIB=512: a run ends after so many seconds, or at this size.
# VARVE=path: this build of varve, in place of a new one.
set -euo pipefail
shopt -s inherit_errexit
export VARVE=${VARVE:+$(realpath -e "$VARVE")} LC_ALL=C
cd "$(dirname "$0")/.."
perf/system.sh needs MooseFS >&2
packaging/needs.sh mpirun.openmpi h5pcc.openmpi gcc curl >&2
if [ -z "$VARVE" ]; then
  make -s build >&2
  VARVE=$PWD/bin/varve
fi
ranks=4 port=9500 # mount N of Varve has its metrics at port+N
dir=$(realpath "$(mktemp -d "${TMPDIR:-/var/tmp}/varve-bench-XXXXXX")")

# Each row has its interface, its file of hints, and its name.
rows=(
  "mpiio /dev/null MPI-IO"
  "mpiio packaging/romio-hints MPI-IO with the hints"
  "hdf5 /dev/null HDF5"
  "hdf5 packaging/romio-hints HDF5 with the hints"
)

stop() {
  [ $? = 0 ] || tail -n 15 "$dir"/*.log >&2 || true
  perf/system.sh down "$dir"
}

# within SYSTEM COMMAND...
within() { nsenter --net="$dir/$1.state/net" "${@:2}"; }

# hand_overs: how many chunks the ranks' mounts of Varve have handed over.
hand_overs() {
  for i in $(seq 0 $((ranks - 1))); do
    within Varve curl -fsS --noproxy '*' "http://127.0.0.1:$((port + i))/metrics"
  done | awk '/^varve_client_recalled_chunks_total/ { sum += $2; n++ } END { print sum; exit n == 0 }'
}

# job SYSTEM INTERFACE HINTS FILE: prints MB/s and the number of blocks. The first mount only checks.
job() {
  local rank='hostname "host$OMPI_COMM_WORLD_RANK" && exec "$1" "$2" "$3" "$4" "$5.$OMPI_COMM_WORLD_RANK/$6" "$5/$6"'
  TMPDIR=$dir/$1.state ROMIO_HINTS=$(realpath "$3") within "$1" mpirun.openmpi --allow-run-as-root --oversubscribe --bind-to none -n $ranks \
    --mca plm isolated --mca oob_tcp_if_include lo --mca pml ob1 --mca btl self,vader \
    --mca mpi_yield_when_idle 1 --mca io romio321 --stdin none \
    unshare --uts sh -c "$rank" rank "$dir/write" "$2" "${TIME:-5}" "${MIB:-512}" "$dir/$1" "$4"
  rm "$dir/$1/$4"
}

# median FILE COLUMN
median() { cut -d' ' -f"$2" "$1" | sort -g | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

trap stop EXIT
source=$PWD/perf/mpi/write.c
(cd "$dir" && h5pcc.openmpi -shlib -O2 -Wall -rdynamic -o write "$source")
for system in Varve MooseFS; do
  perf/system.sh up $system "$dir/$system"
  for i in $(seq 0 $((ranks - 1))); do
    OPTIONS=http=127.0.0.1:$((port + i)) perf/system.sh mount "$dir/$system" "$dir/$system.$i"
  done
done
"$VARVE" trashtime set 0 "$dir/Varve" >/dev/null

for round in $(seq "${ROUNDS:-3}"); do
  for row in "${!rows[@]}"; do
    read -r interface hints name <<<"${rows[row]}"
    before=$(hand_overs)
    varve=$(job Varve "$interface" "$hints" "$round.$row")
    moosefs=$(job MooseFS "$interface" "$hints" "$round.$row")
    after=$(hand_overs)
    echo "round $round, $name: Varve ${varve% *} MB/s, $((after - before)) hand-overs in ${varve#* } blocks; MooseFS ${moosefs% *} MB/s" >&2
    echo "${varve% *} ${moosefs% *} $((1000 * (after - before) / ${varve#* }))" >>"$dir/row.$row"
  done
done

echo "Varve \`$(perf/system.sh version Varve)\`, MooseFS $(perf/system.sh version MooseFS)," \
  "Open MPI $(mpirun.openmpi --version | awk 'NR == 1 { print $NF }') and" \
  "HDF5 $(h5pcc.openmpi -showconfig | awk '/HDF5 Version/ { print $NF }'), on $(date +%F)."
echo "The machine has $(nproc) cores ($(sed -n '/^model name/ { s/.*: //p; q }' /proc/cpuinfo)) and" \
  "$(awk '/^MemTotal/ { printf "%.0f", $2 / 2^20 }' /proc/meminfo) GiB of memory, and runs Linux $(uname -r | cut -d. -f1,2)."
echo
echo "| collective writes of 47 kB | Varve, MB/s | MooseFS, MB/s | ratio | Varve's hand-overs in 1,000 blocks |"
echo "|---|---|---|---|---|"
for row in "${!rows[@]}"; do
  read -r _ _ name <<<"${rows[row]}"
  varve=$(median "$dir/row.$row" 1) moosefs=$(median "$dir/row.$row" 2)
  echo "| $name | $varve | $moosefs | $(awk "BEGIN { printf \"%.2f\", $varve / $moosefs }") | $(median "$dir/row.$row" 3) |"
done
