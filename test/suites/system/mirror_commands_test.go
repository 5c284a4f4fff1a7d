package system

import (
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/wire"
)

func TestMirrorCommands(t *testing.T) {
	needTool(t, "rsync", "nft")
	s := newSites(t)
	a, b := s.a, s.b
	a.run(`mkdir -p $P/d; cd $P; seq 50000 > d/f; ln d/f $'M\xfcller'; ln -s d/f link; truncate -s 3M sparse`)
	s.follow("mirrors.md", "Set it up")
	b.run(`mkdir $M/used; touch $M/used/f; rule='--every 1h --keep 9d'
		refused 'not empty' varve mirror add $M/used --from site-b.credential $rule; touch $M/used/g
		refused 'unit x' varve mirror add $M/new --from site-b.credential --every 1h --keep 9x; test ! -e $M/new
		refused 'mirror set' varve mirror add $P --from site-b.credential $rule
		refused 'no mirror' varve mirror sync $M/used
		refused 'no snapshot' varve mirror promote $P --force
		varve mirror sync $P; fails touch $P/x
		refused 'of its own' varve mirror add $M/new --from site-b.credential $rule; test ! -e $M/new
		refused 'mirror demote' varve mirror promote $P`)
	s.same(".")
	takeOverMirror(s)

	// Site A loses its newest snapshot, as if it were rolled back.
	const drop = `for s in $names; do varve snap release $P $s --as 'mirror site-b'; varve snap remove varve:/projects $s; done`
	a.run(`[ $(ls $P/.snapshot | wc -l) -le 4 ]; rm $P/big; names=$(ls $P/.snapshot | tail -1); ` + drop)
	b.run(`refused --rollback varve mirror sync $P; test -e $P/big; varve mirror sync $P --rollback > said
		ls "$(sed -n 's/.* stays in \(.*\), until .*/\1/p' said)/big"`) // another snapshot expires about now
	s.same(".")
	a.run(`mv $P/d $P/e; names=$(ls $P/.snapshot); ` + drop)
	b.run(`refused --anew varve mirror sync $P --rollback; varve mirror sync $P --anew`)
	s.follow("mirrors.md", "Verify")
	s.follow("mirrors.md", "A site has lost chunks")
	a.run(`mv $P $P.old; mkdir $P`)
	b.run(`varve mirror sync $P; varve mirror status > status; grep LATE status; grep 'moved to "/projects.old"' status
		varve mirror set $P --moved; varve mirror status > status; fails grep LATE status`)
	a.run(`rmdir $P; mv $P.old $P`)

	a.run(`echo a > $P/only-a`)
	b.run(`varve mirror promote $P --force; echo b > $P/only-b`)
	s.follow("mirrors.md", "The way back")
	b.run(`echo last >> $P/only-b`)
	s.follow("mirrors.md", "Switch sites")
	a.run(`grep last $P/only-b; test ! -e $P/only-a; grep a $P/.snapshot/*/only-a; echo again > $P/e/f`)
	b.run(`varve mirror sync $P`)
	s.same(".")
	s.follow("mirrors.md", "Clean up")
	b.run(`varve snap list $P > list; fails grep before- list`)
	s.follow("mirrors.md", "End a mirror")
	a.run(`varve snap list $P > list; fails grep site-b list`)
	b.run(`touch $P/x`)
}

// takeOverMirror cuts the link and kills the service in the middle of a snapshot.
func takeOverMirror(s sites) {
	a, b, c := s.a, s.b, s.a.c
	a.run(`head -c 8M /dev/urandom > $P/big`)
	first := b.service("first")
	b.run(`varve mirror set $P --every 1s --limit 10kB/s`)
	begun := b.awaitMirror("a snapshot begins", func(m *wire.Mirror) bool { return m.Receipt != nil }).Receipt.Snap.UUID
	second := b.service("second")
	c.must(c.LAN.SetFaults(lan.Isolate(a.Host)...))
	first.Kill()
	b.run(`varve mirror set $P --every 1h --limit none; test ! -e $P/big`)
	b.awaitMirror("the second service reports the link", func(m *wire.Mirror) bool { return m.Progress != nil && m.Progress.Failure != "" })
	c.must(c.LAN.SetFaults())
	b.awaitMirror("that snapshot arrives", func(m *wire.Mirror) bool { return m.Newest.UUID == begun })
	s.same(".")
	b.run(`varve mirror sync $P; varve mirror set $P --verify-every 1s --sample 50%`)
	if v := b.awaitMirror("it is verified", func(m *wire.Mirror) bool { return m.Verified != nil }).Verified; v.Differences != 0 {
		c.t.Errorf("%+v", v)
	}
	for _, query := range shippedQueries(c.t, true) {
		c.until(time.Minute, "the masters export all of "+query, func() bool { return unexported(query, a.scrape("9425")+b.scrape("9425")) == nil })
	}
	c.must(second.Stop(syscall.SIGTERM))
	b.run(`varve mirror sync $P`)
}

func TestStreamCommands(t *testing.T) {
	s := newSites(t)
	s.a.run(`mkdir -p $P/d; head -c 3M /dev/urandom > $P/d/f`)
	for _, drill := range []string{"The trash", "Snapshots", "Streams"} {
		s.follow("backups.md", drill)
	}
	s.a.run(`varve client add tape --path /projects --mirror --out tape.credential
		head -c 3M /dev/urandom | tee new > $P/new; varve snap create $P tuesday
		refused 'no snapshot' varve send $P friday
		for path in d/f ./d/f $P/d/f; do [ $(varve send $P monday --since sunday --again $path | wc -c) -gt 3000000 ]; done
		for path in d d/g /d/f ../d/f; do refused 'no such file' varve send $P monday --since sunday --again $path; done
		for with in '' --credential=tape.credential; do
			varve send $with $P sunday | { head -c 1 > /dev/null; refused hold varve snap remove $P sunday; cat > /dev/null; }
		done
		varve snap hold varve:/projects sunday --as stream-lacks-1
		refused 'not given as --again: 1' varve send $P monday --since sunday --out forgot
		refused 'not given as --again: 1' varve send $P tuesday --since monday --out forgot-again
		varve snap create varve:/projects before-mirror; varve mirror prune $P --yes
		varve send $P before-mirror --since tuesday --again d/f > /dev/null; varve snap remove varve:/projects before-mirror
		varve snap list $P > list; fails grep -e stream-lacks -e send- -e tape list
		refused --out varve send $P sunday --split 1MB
		refused exists varve send $P sunday --out monday.varve
		varve send $P tuesday --since monday --split 1MiB --out tuesday`)
	s.b.run(`refused sunday varve receive $P monday.varve; test ! -e $P
		refused stream varve receive $P new; test ! -e $P
		cp sunday.varve.0001 bad; echo damage | dd of=bad bs=1 seek=2000000 conv=notrunc
		refused damaged varve receive $P bad; test ! -e $P; [ -z "$(varve mirror status --json)" ]
		send='varve send --credential tape.credential varve:/projects'
		$send sunday | varve receive $P
		refused monday varve receive $P tuesday.*
		varve receive $P monday.varve
		refused 'stream again' varve receive $P tuesday.000[12]; test ! -e $P/new
		varve receive $P --abort; varve mirror status --json > status; fails grep resume_token status
		fails varve receive $P tuesday.000[12]
		token=$(varve mirror status --json | sed 's/.*"resume_token":"\([^"]*\)".*/\1/')
		refused token $send tuesday --resume $token
		$send tuesday --since monday --resume $token | varve receive $P; cmp new $P/new
		varve mirror promote $P --to monday; test ! -e $P/new; touch $P/x
		refused 'mirror demote' varve receive $P tuesday.*
		varve mirror demote $P; varve receive $P --rollback tuesday.*; cmp new $P/new; test ! -e $P/x`)
}
