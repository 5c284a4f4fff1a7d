# make up      builds, and runs a cluster with a mount (Ctrl-C ends it)
# make quick   runs the tests that need no root, no other process and no mount
# make test    installs what the tests need and runs them all
# make package makes packages to install
SHELL   := /bin/bash
VERSION ?= $(shell packaging/version.sh)
BIN     ?= bin/varve
TAGS    := giouring
# giouring borrows a function of package syscall; Go's linker must be told to allow it.
LDFLAGS := -checklinkname=0
# Everything is compiled as the binary is, so that Go's cache has it once. Only the race detector needs cgo.
GO      := CGO_ENABLED=0 go
GOTEST  := $(GO) test -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS)
GORACE  := go test -race -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS)
DIR     ?= /var/tmp/varve
MNT     ?= /mnt/varve
# Segments of the stores that make up creates: small, since each store reserves 17 and more. 64MiB is what servers have.
SEGMENT ?= 4MiB
# Packages without real disks, sockets or mounts.
PURE    := . ./chunk ./inode ./status ./codec ./conf ./wire ./master/state ./master/image ./master/placement ./master/locks
# Slow ones among them in which no goroutines meet, but in TestViews. Only test-race gives them to the race detector.
SERIAL  := . ./wire ./master/state ./master/placement ./fuse/internal/isize
# The tests of the client in which most goroutines meet. All of them would take the race detector ten minutes.
RACING  := Storm|Early|Appenders|Beside|Between|ManyMakers|Loss|AtAnyMoment|SuccessorReplays|MasterRestart|NamesAreCoherent|TestLocks
TIME    ?= 30s

# Long runs have fresh seeds, full sizes and bounds on latency.
FULL    := VARVE_SEED=$(or $(VARVE_SEED),fresh) VARVE_LATENCY=1

# $(call gotest,VARIABLES,TIMEOUT,PATTERN,PACKAGES,FLAGS) is the recipe of the targets that only run some tests, verbosely.
# All but VARIABLES may be empty; PACKAGES is then ./test/suites/system.
gotest   = $1 $(GOTEST) -count=1 $(if $5,$5 )$(if $2,-timeout $2 )-v $(if $3,-run '$3' )$(or $4,./test/suites/system)

# How long test-ha torments the six-machine plan.
HA      ?= 30m

.PHONY: build package up needs quick test soak test-ha test-balance test-exports test-vm test-race torture torture-all torment drains stripes rekey twins limits sim scale scale-disk scale-placement migration mutate fuzz lint bench bench-hdd clean
.PHONY: power-cuts aged test-autofs full-masters snap-readers two-sites fairness

build:
	$(GO) build -trimpath -tags $(TAGS) -ldflags='$(LDFLAGS) -s -w -X main.version=$(VERSION)' -o $(BIN) ./cmd/varve

# The driver for Kubernetes, which is a module of its own.
.PHONY: csi test-csi test-kubernetes
csi:
	$(GO) -C csi build -trimpath -tags $(TAGS) -ldflags='$(LDFLAGS) -s -w -X main.version=$(VERSION)' -o ../bin/ ./cmd/varve-csi

# Debian and RPM packages and plain archives, in dist/. Needs Go only.
ARCHS   ?= amd64 arm64
package:
	packaging/package.sh dist '$(VERSION)' $(ARCHS)

up: build
	@packaging/needs.sh fusermount3
	VARVE_CHUNKD_SEGMENT_SIZE=$(SEGMENT) bin/varve up --dir $(DIR) --mount $(MNT)

needs:
	@packaging/needs.sh

# Pure packages, formats and simulations.
QUICK   := $(PURE) ./elect ./client/caps ./client/meta ./client/writeback ./client/limits ./master/caps ./master/helm \
           ./master/past ./master/reconcile ./master/internal/... ./test/sim/... ./test/rig/seeds ./test/stress/mutate ./fuse/internal/isize ./perf/figures \
           $(addsuffix /...,$(filter-out %/mirror %/moosefs %/feed,$(wildcard ./internal/*))) ./internal/feed \
           $(addprefix ./internal/mirror/,stream extract pull) $(addprefix ./internal/moosefs/,metadata refresh diff plan source verify)
quick:
	$(GOTEST) -vet=off $(QUICK)

# Runs those of PARTS that have not passed on this commit, and then repeats PARTS until MINUTES have gone by since the
# start. It stops at the first failure. PARTS=all adds the longer targets. Those from stripes on need further programs,
# which their comments name. The machine must be idle.
SOAK    := tests test-systemd torment mutate site
LONGER  := sim test-ha isize linear restarts fairness torment-ec torment-filled torture power-cuts scale migration aged \
           scale-placement drains test-balance rekey twins limits full-masters fuzz test-race test-csi upgrades \
           stripes snap-readers two-sites feed test-autofs test-vm test-exports test-import test-gateways test-kubernetes test-kubelet
PARTS   ?= $(SOAK)
MINUTES ?= 0
soak:
	$(if $(filter-out all $(SOAK) $(LONGER),$(or $(PARTS),none)),$(error PARTS must be 'all', or some of: $(SOAK) $(LONGER)))
	@test/stress/soak/soak.sh run '$(MINUTES)' $(patsubst all,$(SOAK) $(LONGER),$(PARTS))

# Says which parts have passed on which commit.
.PHONY: soak-status
soak-status:
	@test/stress/soak/soak.sh status $(SOAK) $(LONGER)

part-tests: needs build
	$(FULL) $(GOTEST) -vet=off -count=1 -timeout 1h $(ALL)
part-torment:
	$(MAKE) torment TORMENT=10m
part-torment-ec:
	$(MAKE) torment CLASS='ec(4,2)'
part-torment-filled:
	$(MAKE) torment FILLED=85
part-isize:
	$(GOTEST) -count=1 -timeout 0 ./fuse/internal/isize -orders 100
part-%:
	$(MAKE) $*

# The longest packages begin first. They mostly wait, so more of them run at once than a small machine has cores. No
# result is cached: the tests in test/ build the binary, so Go cannot tell whether one still holds.
ALL     := ./test/suites/system ./segment ./master ./client ./test/suites/ha ./test/suites/posix ./test/suites/page ./test/sim/data ./vip ./...
test: needs build lint
	$(MAKE) --no-print-directory -j2 test-packages test-csi test-racing

# The compiler, the linker and the tests would spend much time in collecting small heaps.
test: export GOGC = 400
# Package rapid would draw a new seed in each run.
test quick: export RAPID_SEED = 1
.PHONY: test-packages test-racing
test-packages:
	VARVE_PROGRAM=$(abspath $(BIN)) $(GOTEST) -vet=off -count=1 -p 4 -parallel 4 -timeout 40m $(ALL)
test-racing:
	$(GORACE) -vet=off -short $(filter-out $(SERIAL),$(PURE) $(patsubst %/,./%,$(wildcard fuse/internal/*/)))
	$(GORACE) -vet=off -short -run '^TestViews$$' ./master/state
	$(GORACE) -vet=off -short -run '$(RACING)' ./client

# csi-test refuses the flag -parallel.
test-csi:
	cd csi && $(GOTEST) -vet=off -count=1 ./...

# The manifests on a real API server, with the real external-provisioner. The first run installs and builds them.
test-kubernetes: needs build
	cd csi && go mod download && test/kubernetes.sh $(GOTEST) -vet=off -count=1 -v -run '^TestKubernetes$$' ./test

# The driver and pods with a claim under a real kubelet, in qemu. csi-node-driver-registrar must be on the PATH, linked statically.
.PHONY: test-kubelet
test-kubelet: needs build
	mkdir -p $(DIR)-kubelet && test/suites/vm/node.sh $(DIR)-kubelet
	cd csi && go mod download && VARVE_GUEST=$(DIR)-kubelet test/kubernetes.sh $(GOTEST) -vet=off -count=1 -timeout 1h -v -run '^TestKubelet$$' ./test

test-race: needs build
	$(GORACE) -p $(shell nproc) -parallel 4 -timeout 25m ./...

# Cuts the power, breaks disks and lets them lie: every short sequence of changes with far more
# crash states than "make test", and random runs for TIME. A failure prints how to replay it.
torture: ; $(call gotest,VARVE_TORTURE=$(TIME) GOGC=300,0,^(TestCrashEverywhere|TestCrashDuringReuse|TestCrashWithWAL|TestStorm)$$,./segment)

# Cuts the power of a simulated chunkserver with an SSD, from CUTS seeds, and lets each next start meet a mishap: an SSD
# that is late, renamed, swapped, slow or of another size, other disks, other memory. It takes a minute for 1,000.
CUTS    ?= 10000
power-cuts: ; $(call gotest,GOGC=300,0,^TestPowerCuts$$,./chunkd -power-cuts $(CUTS))

# Runs whole clusters in simulation, one from each seed: masters that are elected, and clusters with
# user data, in turn with credentials, erasure codes and disasters. A failure prints how to replay it.
# SIM=./test/sim/data runs the latter only.
FROM    ?= 1
TO      ?= 2000
SIM     ?= ./test/sim ./test/sim/data
sim: ; $(call gotest,VARVE_SIM_FROM=$(FROM) VARVE_SIM_TO=$(TO) GOGC=400,0,^TestSeeds$$,$(SIM))

# Fills a store on a simulated hard disk with SIZE of large files, and another with CHUNKS small chunks (0: leave it
# out), and prints and checks what memory, starts, stops and checkpoints cost.
SIZE    ?= 100GiB
CHUNKS  ?= 1000000
scale: ; $(call gotest,VARVE_SCALE_SIZE=$(SIZE) VARVE_SCALE_CHUNKS=$(CHUNKS),0,,./test/suites/scale)

# The same for a whole disk of 20 TB. No byte of payload is touched, so the store does not check the checksums of writes.
scale-disk:
	VARVE_SCALE_SIZE=18.5TB $(GOTEST) -tags giouring,varve_nopayload -count=1 -timeout 0 -v -run TestLargeFiles ./test/suites/scale

# Writes simulated disks of AGED over in four ways, and prints what that costs at each fill. LIVES=hdd/mixed chooses some;
# VARVE_AGED_SEGMENT=64MiB gives the store the segments of releases up to 0.4.0.
AGED    ?= 16GiB
aged: ; $(call gotest,VARVE_AGED_SIZE=$(AGED),0,^TestLives$$/$(LIVES),./test/suites/scale)

# Placement alone, with 1,000 chunkservers of 12 disks in 25 racks and PLACED chunks: they register, and a rack is lost
# and repaired. Prints decisions a second, the longest call and memory. 100 million chunks need 3 GiB.
PLACED  ?= 100000000
scale-placement: ; $(call gotest,VARVE_PLACEMENT_CHUNKS=$(PLACED),0,^TestLossOfRack$$,./master/placement)

# Hands stores of each release to this version, which is killed again and again, and back to 0.2.0: ROUNDS times a
# store alone, and once the chunkserver of a cluster.
ROUNDS  ?= 10
migration: needs
	$(FULL) VARVE_MIGRATIONS=$(ROUNDS) $(GOTEST) -count=1 -timeout 0 -run '^(TestMigration|TestUpgradeSpreadsCopies)$$' ./test/suites/migrate ./test/suites/system

# Upgrades a cluster of each release under load, and uses and reloads its mounts. "make test" does so for the last one.
.PHONY: upgrades
upgrades: needs
	$(FULL) $(GOTEST) -count=1 -p 1 -timeout 1h -run '^Test(Upgrade|UpgradeToClusterNetwork|SnapsWithReleasedMounts|Takeover.*)$$' ./test/suites/ha ./test/suites/system

# Mounts on demand through autofs, whose package must be installed and whose kernel module must be loaded.
test-autofs: needs ; $(call gotest,VARVE_AUTOFS=1,,^TestAutofs$$)

# Fills small clusters, adds a chunkserver, and measures what rebalancing moves.
test-balance: needs ; $(call gotest,$(FULL) VARVE_BALANCE=1,,^TestRebalancing$$)

# Fills three masters with files, each in a cgroup of MASTER_MIB; as root. They must refuse more and live through images,
# a failover and a restart, and take files again after a purge. Prints their peaks of memory.
MASTER_MIB ?= 1024
full-masters: needs ; $(call gotest,VARVE_MASTER_MIB=$(MASTER_MIB),2h,^TestMastersInCgroups$$)

# Compares the exports with those of a real MooseFS 3, whose packages must be installed. REWRITE=1 records its answers.
test-exports: needs ; $(call gotest,VARVE_MOOSEFS=1,30m,^TestExportsAsMooseFS$$)

# Moves a real MooseFS while it changes and the importer is killed; as root. It is the one that is installed, or the one
# whose programs are in the directory MOOSEFS. RUN selects tests.
.PHONY: test-import
test-import: needs build
	PATH=$(if $(MOOSEFS),$(abspath $(MOOSEFS)):)$$PATH VARVE_MOOSEFS=1 VARVE_PROGRAM=$(abspath $(BIN)) unshare --net --pid --mount-proc --kill-child sh -c \
	  'ip link set lo up && ip address add 10.77.0.1/24 dev lo && $(GOTEST) -count=1 -timeout 0 -run "$(RUN)" ./test/suites/moosefs'

# Serves mounts by S3 and SMB as the manual says, and uses them with real clients; as root. RUN selects tests. The
# clients look for a cloud's services, so they get no network.
.PHONY: test-gateways
test-gateways: build bin/versitygw
	@SYSTEMD_OFFLINE=1 packaging/needs.sh fusermount3 ip curl openssl getfattr setfacl /usr/bin/aws rclone restic smbd smbclient
	VARVE_GATEWAYS=1 AWS_EC2_METADATA_DISABLED=true VARVE_PROGRAM=$(abspath $(BIN)) unshare --net sh -c \
	  'ip link set lo up && $(GOTEST) -count=1 -parallel 1 -timeout 30m -v -run "$(RUN)" ./test/suites/gateways'

# Installs the packages on Debian hosts with systemd, by the commands of the manual. Under writers it then reboots them,
# cuts their power, upgrades them from the last release, and goes back; as root, with 4 GiB of free memory. RUN selects
# tests. The first run downloads Debian 12 into the user's cache directory.
.PHONY: test-systemd
test-systemd:
	@packaging/needs.sh ip git mkfs.ext4 mmdebstrap
	rm -rf bin/packages && packaging/package.sh bin/packages '$(VERSION)' $$(go env GOHOSTARCH) >/dev/null
	$(FULL) VARVE_PACKAGES=$(abspath bin/packages) $(GOTEST) -count=1 -timeout 1h -v -run '$(RUN)' \
	  -exec 'unshare --pid --mount-proc --kill-child' ./test/suites/systemd

# The S3 gateway, in the version that the manual names.
bin/versitygw: docs/operating/s3.md
	GOBIN=$(abspath bin) $(GO) install -trimpath $$(grep -o 'github.com/\S*@v\S*' $<) && touch $@

# Every sequence of three changes in all variants, some subsets of what is in flight at each
# moment, in PIECES parts; more subsets of them, for as long as one likes, is "make torture".
PIECES  ?= 12
torture-all:
	for i in $$(seq 0 $$(($(PIECES)-1))); do \
	  VARVE_PIECE=$$i/$(PIECES) GOGC=300 $(GOTEST) -count=1 -timeout 0 -v -run '^TestCrashEverywhere$$' ./segment || exit 1; \
	done

# Breaks the segment store, what failover rests on, and what keeps user data whole, in many ways, one
# at a time: the tests must notice each. ONLY is a pattern for their names, such as ^ha- for failover.
ONLY    ?=
mutate:
	go run ./test/stress/mutate -only '$(ONLY)'

# Every fault of test/suites/ha on the six-machine plan, again and again.
test-ha: needs build
	$(FULL) VARVE_HA=$(HA) $(GOTEST) -count=1 -v -timeout 24h -run TestLong ./test/suites/ha

# Tests that depend on the kernel, NFS exports and LUKS, under Debian's kernel in qemu. KERNEL=5.10, 6.1 or 6.12 takes that
# of Debian 11, 12 or 13. ARCH=arm64 runs fewer tests, with pages of 16 KiB. RUN=TestIO/Mmap, RUN=Torment or
# RUN=TestLinearizable/quiet selects tests; test/suites/vm/run.sh has more options. Runs at the same time need a DIR each.
test-vm: export GOARCH = $(or $(ARCH),amd64)
test-vm:
	mkdir -p $(DIR)-vm
	$(MAKE) --no-print-directory build BIN=$(DIR)-vm/varve
	$(GOTEST) -vet=off -c -o $(DIR)-vm/ ./test/suites/posix ./test/suites/vm ./test/suites/restarts ./test/suites/system
	$(GO) build -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o $(DIR)-vm/ ./test/stress/torment
	test/suites/vm/run.sh $(DIR)-vm

# Looks for wrong bytes in files for the time TORMENT, on a cluster of its own whose processes it kills;
# or ON="DIR...", a directory or several mounts of one file system. CLASS='ec(4,2)' has the files coded, and
# folded as soon as they rest. FAULTS=leader,snapshot,worker chooses what strikes.
# FILLED=85 fills the disks to so many percent, and loses one every few minutes. ROWS and SKIP are regular expressions
# that select rows of test/stress/calls, such as ROWS='^append/aio'. ARGS=-ssd has hard disks with SSDs, and loses those;
# it also cuts the power of all servers at once, which FAULTS=power does alone. With -devices the SSDs are whole devices.
# SETTINGS=root,read-only,own-pids,docker-caps,user says how the mounts run; by default in all these ways.
# ARGS=-help lists further options.
TORMENT ?= 2h
ON      ?=
FAULTS  ?=
torment: needs build
	$(GO) run -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) ./test/stress/torment -for $(TORMENT) -log $(DIR)-torment.log -class '$(CLASS)' -faults '$(FAULTS)' -full $(or $(FILLED),0) \
	  -rows '$(ROWS)' -skip '$(SKIP)' -settings '$(SETTINGS)' $(ARGS) $(ON)

# The time SITE in the life of a site, as root: eight mounts with builds, logs, a database, shared checkpoints and
# torment; quotas, limits, trash, snapshots and a mirror; a failover, a reload or a lost disk every three minutes. It
# allows no wrong byte, no error and no call over 15 s, and from 40m on no process that grows in the second half.
SITE    ?= 2h
.PHONY: site
site: needs build
	$(GO) run -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) ./test/stress/torment -site -for $(SITE) -log $(DIR)-site.log

# Reloads and kills the workers of mounts every few seconds, for the time RESTARTS under torment, SQLite and other
# programs, and once under the tests of two mounts. Prints the pauses.
RESTARTS ?= 30m
.PHONY: restarts
restarts: needs build
	VARVE_RESTARTS=$(RESTARTS) $(GOTEST) -count=1 -timeout 0 -v ./test/suites/restarts
	VARVE_RELOAD=$(abspath $(BIN)) $(GOTEST) -count=1 -run '^TestTwoMounts$$' ./test/suites/posix
	$(GO) run -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) ./test/stress/torment -for $(RESTARTS) -faults reload,worker

# Checks histories for linearizability, for the time LINEAR each: of four mounts, of names, of one mount, with
# direct_io, with a mount of each release since 0.4.0, while leaders are killed, and with writers of one file under all
# faults. Then follows logs with tail for as long. The tests get no PID namespace of their own, in which even root's
# mount would run in a slower mode.
# RUN=TestLinearizable/quiet runs one of them. ROWS, SKIP and SETTINGS are as for torment.
LINEAR  ?= 10m
.PHONY: linear
linear: needs build
	$(FULL) VARVE_LINEAR=$(LINEAR) VARVE_ROWS='$(ROWS)' VARVE_SKIP_ROWS='$(SKIP)' VARVE_SETTINGS='$(SETTINGS)' \
	  VARVE_TEST_ISOLATED=1 VARVE_PROGRAM=$(abspath $(BIN)) \
	  $(GOTEST) -count=1 -timeout 0 -v -run '$(or $(RUN),TestLinearizable|TestTailBesideStat)' ./test/suites/system

# Kills the leader beside SESSIONS sessions of the real client, each of which has listed FILES files, and has 100 open and
# 10 locked. With the defaults it needs 16 GB and ten minutes. ARGS=--help lists further options.
SESSIONS ?= 1000
FILES ?= 60000
.PHONY: bench-failover
bench-failover: build needs
	$(GO) build -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/takeover ./perf/takeover
	rm -f bin/failover.jsonl
	bin/takeover --what $(or $(WHAT),kill) --sessions $(SESSIONS) --files $(FILES) --key --rounds 3 --rest 150s --calm 10s $(ARGS) --out bin/failover.jsonl
	bin/takeover --table bin/failover.jsonl

# Drains a disk and a chunkserver under torment's load, with a failover and a restart, with goals 2 and 1.
drains: needs ; $(call gotest,$(FULL) VARVE_DRAINS=1,30m,^TestDrainsUnderTorment$$)

# Loses chunkservers under ec(4,2), with Go's source tree, a file of 4 GiB and PostgreSQL, which must be installed.
stripes: needs ; $(call gotest,$(FULL) VARVE_STRIPES=1,60m,^TestErasureCoding)

# Takes snapshots of PostgreSQL under pgbench and of two writing mounts while leaders are killed, and checks each one;
# VARVE_ROUNDS says how many. Then it tries the manual's recipes for backups. PostgreSQL and restic must be installed.
snap-readers: needs ; $(call gotest,$(FULL) VARVE_SNAP_READERS=1,60m,^TestSnaps(Of|With))

# Mirrors git, PostgreSQL under pgbench and a disk image over 50 ms, switches the first site off, and follows the manual
# to the second site and back. PostgreSQL must be installed.
two-sites: needs ; $(call gotest,$(FULL) VARVE_TWO_SITES=1,30m,^TestTwoSites)

# Compares the feed of changes with the tree, under random changes on three mounts, failovers and kills of recorders.
FEED    ?= 30m
.PHONY: feed bench-feed
feed: needs ; $(call gotest,$(FULL) VARVE_FEED=$(FEED),0,^TestFeed$$)

# The delay of a feed, its cost to the leader, and its rate.
bench-feed: needs
	$(GOTEST) -run '^$$' -bench FeedDelay -benchtime 100x ./test/suites/system
	$(GOTEST) -run '^$$' -bench FeedLeader -benchtime 8x ./test/suites/system
	$(GOTEST) -run '^$$' -bench Backlog -benchtime 500000x ./internal/feed/recorder

# Changes the cluster key three times under load, on hosts with files of their own that fail meanwhile.
rekey: needs ; $(call gotest,$(FULL) VARVE_REKEY=1,15m,^TestKeyChangeOnManyHosts$$)

# Runs the tools as random users on random trees, against the ordinary commands on twins of them. A failure prints
# how to replay it. VARVE_PROGRAM names another binary to test.
twins: needs
	VARVE_SEEDS=$(FROM)-$(TO) $(GOTEST) -count=1 -timeout 0 -run '^Test(ToolsAgainstCommands|FindAgainstGNU)$$' ./test/suites/system

# Tries the limits of docs/reference/limits.md across a failover and beside another tenant, and prints how long that has
# waited. ROWS=locks tries some of them. It needs an idle machine with 4 GiB of free memory.
ROWS    ?=
limits: ; $(call gotest,VARVE_LATENCY=1 VARVE_LIMITS=1,30m,^TestLimits$$/$(ROWS),./master ./chunkd,-p 1)

# Measures what twenty busy mounts cost another, and how closely the limits of a credential are met. The rows wait_* of
# bench-hdd do the former for disks.
fairness: needs ; $(call gotest,VARVE_LATENCY=1 VARVE_FAIRNESS=1,20m,,./test/suites/fairness)

# Runs every fuzz target for TIME each.
fuzz:
	@grep -r --include='*_test.go' -o '^func Fuzz\w*' . | sort | sed 's|/[^/]*:func | |' | while read -r pkg target; do \
	  echo "$$pkg $$target"; $(GOTEST) -vet=off -run '^$$' -fuzz "^$$target\$$" -fuzztime $(TIME) $$pkg || exit 1; \
	done

# Go's cache shares the analysis of a package only between runs with the same flags, so only the rings get another.
lint:
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo 'run gofmt -w on these files'; exit 1; }
	$(GO) vet -trimpath ./...
	$(GO) vet -trimpath -tags $(TAGS) $$($(GO) list -tags $(TAGS) ./... | grep -v /engine/uring$$)
	$(GO) vet -trimpath -tags $(TAGS) -unsafeptr=false ./engine/uring
	$(GO) -C csi vet -trimpath -tags $(TAGS) ./...

# The performance suite; BENCHMARKS.md tells what the figures mean.
bench: needs build
	bin/varve perf engine --dir $(DIR)-bench --duration 1s --rounds 5
	bin/varve perf segment --dir $(DIR)-bench --duration 1s --rounds 5 --size 512MiB
	bin/varve perf recovery --dir $(DIR)-bench
	bin/varve perf stalls --dir $(DIR)-bench --size 2GiB --svg bin/stalls.svg
	bin/varve perf cleaning --dir $(DIR)-bench --svg bin/cleaning.svg
	bin/varve perf memory --dir $(DIR)-bench
	bin/varve perf stages --dir $(DIR)-bench

# Real clusters of Varve, and of MooseFS where it is installed, on modelled hard disks; as root. ARGS=--help lists the options.
ARGS    ?=
bench-hdd: build
	$(GO) build -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/harddisks ./perf/harddisks
	bin/harddisks --varve $(BIN) $(ARGS)

# Renews the marked sections of BENCHMARKS.md, the README's tables and the chart; as root, on an idle machine. It needs
# much memory, and room in /var/tmp. PARTS chooses among ssd, programs, mounts, hdd, peers, stages and failover, and
# ARGS adds options to their commands. peers installs CephFS and GlusterFS, and takes weed and juicefs from PATH. What an
# earlier part has rewritten does not make the version dirty.
.PHONY: figures
FIGURES = $(if $(filter file,$(origin PARTS)),ssd programs mounts hdd peers stages failover,$(PARTS))
figures: export VERSION = $(shell packaging/version.sh :!BENCHMARKS.md :!README.md :!docs/figures.svg)
figures: build $(if $(filter stages,$(FIGURES)),varve-locks)
	@packaging/needs.sh fusermount3 ip nft fio git /usr/bin/python3 pgrep mkfs.xfs mfsmaster mfschunkserver mfsmount mfscli
	$(GO) build -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ ./perf/figures ./perf/harddisks ./perf/programs ./perf/takeover
	bin/figures --args '$(ARGS)' $(FIGURES)

# The program with a count and a hold time for each lock, which its 'perf stages' prints. It is only for measuring.
.PHONY: varve-locks
varve-locks:
	$(GO) run -trimpath ./perf/locks/build -trimpath -tags $(TAGS) -ldflags='$(LDFLAGS) -s -w -X main.version=$(VERSION)' -o bin/$@ ./cmd/varve

# A mirror beside rsync between two clusters; as root. The script lists the settings for its sizes.
.PHONY: bench-mirror
bench-mirror: build
	@packaging/needs.sh fusermount3 ip rsync time
	DIR=$(DIR) perf/mirror.sh $(BIN)

# 'varve find' and 'varve rm' beside find and rm; as root. The script lists the settings for its sizes.
.PHONY: bench-find
bench-find: build
	@packaging/needs.sh fusermount3 ip /usr/bin/python3
	DIR=$(DIR) perf/find.sh $(BIN)

# 'varve import' beside rsync from a real MooseFS 3; as root. The script lists the settings for its sizes.
.PHONY: bench-import
bench-import: build
	@packaging/needs.sh fusermount3 ip rsync time
	DIR=$(DIR) perf/import.sh $(BIN)

# Collective writes by Open MPI and parallel HDF5, on Varve and on MooseFS; as root. The script lists its settings.
.PHONY: bench-mpi
bench-mpi: build
	@VARVE=$(BIN) perf/mpi.sh

# The same S3 gateway on Varve and on MooseFS; as root. ARGS=--help lists the options.
.PHONY: bench-s3
bench-s3: build bin/versitygw
	@packaging/needs.sh fusermount3 ip mfsmaster mfschunkserver mfsmount mfscli
	$(GO) build -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ ./perf/s3
	bin/s3 --varve $(BIN) $(ARGS)

# The picture of the status page in README.md; as root.
.PHONY: screenshot
screenshot: build
	@packaging/needs.sh fusermount3 ip chromium
	packaging/screenshot.sh $(BIN) docs/status.png

clean:
	rm -rf bin csi/bin dist
