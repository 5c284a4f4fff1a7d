package system

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// operatorsDay has scripts that use every command of an operator. Voter 2 and the chunkserver $OFF are down, and $ON is
// up.
var operatorsDay = []string{
	`varve status > out; grep 'standby.*down' out; fails grep -i upgrade out; cmp data $P/old
	cmp -n 2M data $M/open; echo more >> $M/open; sync $M/open
	varve events; varve history; varve top --once; varve missing; varve unknown; varve unknown --remove --force
	varve salvage; varve salvage /projects/old salvaged; cmp data salvaged
	varve perf meta --dir $M/perf --files 8; varve perf fs --dir $M/perf --size 16MiB --duration 10ms --no-fio`,

	`varve class create ec 'ec(2,1)'; varve class copy ec other; varve class rename other cold
	varve class change cold 2 --archive 3; varve class list cold --json | varve class import --replace
	mkdir $M/coded; varve class set ec $M/coded; varve class get $M/coded; cp data $M/coded/f; sync $M/coded/f
	touch $M/a $M/b; varve class set cold $M/a
	varve class archive set $M/a; varve class archive get $M/a; varve class archive clear $M/a
	varve goal set 3 $M/a; varve goal copy $M/a $M/b; varve goal get $M/b; varve class remove cold
	varve trashtime set 1h $M/a; varve trashtime copy $M/a $M/b; varve trashtime get $M/b
	varve flags set immutable $M/a; varve flags copy $M/a $M/b; varve flags get $M/b; varve flags clear immutable $M/a $M/b
	varve quota set --size 1GiB $P; varve quota get $P; varve quota list $M; varve quota usage $M; varve quota remove $P
	varve clone $P $M/clone; cmp data $M/clone/old; varve rmclone $M/clone
	varve dirinfo $P; varve fileinfo $P/old; varve filepaths $P/old; varve checkfile $P/old; varve filerepair $P/old
	varve trash list $P; varve trash restore $P/removed; rm $P/removed; varve trash purge $P/removed`,

	`mkdir -p $M/tree/d; touch -d '9 days ago' $M/tree/old $M/tree/d/f; until varve changes $M/feed --latest; do sleep .1; done
	varve find $M/tree --name f | grep d/f; echo "$M/tree --name old --mtime +7" > rules; varve expire rules; varve rm -r $M/tree/d
	until varve changes $M/feed > out && [ $(grep -c '"kind":"remove"' out) = 3 ]; do sleep .1; done; rmdir $M/tree`,

	`varve snap limit $P 50; varve snap create $P one; echo more >> $P/old; varve snap diff $P one; varve snap list $P
	varve snap hold $P one; varve snap release $P one; varve snap restore $P one; cmp data $P/old
	varve snap schedule $P --every 1d --keep 9d; varve snap schedule $P --off
	varve send $P one | varve receive $M/received; cmp data $M/received/old; varve snap remove $P one
	varve mirror promote $M/received; varve mirror demote $M/received; varve mirror prune $M/received --yes
	varve mirror add $M/mirror --from site.credential --every 1h --keep 9d; varve mirror set $M/mirror --every 2h
	varve mirror sync $M/mirror; varve mirror verify $M/mirror; varve mirror heal $M/mirror; varve mirror status
	varve mirror remove $M/mirror`,

	`varve client add guest --path /projects --out 1.credential; varve client change guest --read-limit 1GB/s
	varve client rotate guest --out 2.credential; varve client rotate guest --finish; varve client list; varve client revoke guest
	echo '10.77.2.0/24 / ro' > exports; varve exports load exports; varve exports list; varve exports check $ON; varve exports clear
	refused chunkserver varve tls --require on; varve tls --require on --force
	varve key; varve key change --until install --force; varve key abandon`,

	`varve limits --move-rate 1GB --repair-reserve off | grep 'reserve is off'; varve limits --reset | fails grep reserve
	echo '10.77.2.0/24 r1' > racks; varve topology load racks; varve topology list; varve server list; varve disk list
	for s in $ON $OFF; do
		varve server label $s fast; varve server rack $s r2; varve server maintenance on $s; varve server maintenance off $s
	done
	varve disk label $ON/var/lib/disk ssd; refused 'in use' varve disk forget $ON:9422/var/lib/disk
	varve disk drain $ON/var/lib/disk; varve disk undrain $ON/var/lib/disk; varve server drain $ON --wait; varve server undrain $ON
	refused 'no chunkserver that runs on this host' varve disk remove /var/lib/other
	varve disk discard-log --all --force | grep 'no disk waits'; refused 'no disk that waits' varve disk discard-log $ON
	refused 'forget it' varve server drain $OFF`,
}

// operatorsEvening removes the dead voter and chunkserver for good, and adds voter 4, which runs by then.
const operatorsEvening = `varve server forget $OFF; varve master remove 2; varve master add 4 10.77.2.4:9419
	varve endsession b:/mnt/b; varve endsession --force a:$M`

// notForASite are the commands that run a daemon, or need no cluster, or need a MooseFS. Most of perf needs no cluster.
var notForASite = []string{
	"chunkd", "metalogger", "mount", "up", "mirror run", "init", "master recover", "master verify", "inspect", "perf",
	"changes record",
	"sample-config", "check-config", "reload", "completion", "help", "import", "ssd",
}

// TestDayAfterAPowerCut starts a whole site anew without one voter, one chunkserver and a mount that was writing.
func TestDayAfterAPowerCut(t *testing.T) {
	c, work := newCluster(t), t.TempDir()
	const voters = "1=10.77.2.1:9419,2=10.77.2.2:9419,3=10.77.2.3:9419"
	var hosts []siteHost
	for _, name := range strings.Fields("a b c d e") {
		h := siteHost{c.machine(name, "10.77.2.", name, ""), work}
		h.run(`printf '%s\n' [cluster] "key-file = '$PWD/key'" 'masters = ["10.77.2.1:9421", "10.77.2.2:9421", "10.77.2.4:9421"]' \
			[chunkd] 'limit = "2GiB"' 'masters = ["10.77.2.1:9420", "10.77.2.2:9420"]' > /etc/varve/varve.toml
			cp -p /etc/varve/cluster.key key`)
		hosts = append(hosts, h)
	}
	a, off := hosts[0], hosts[1]
	boot := func(list []siteHost) (kills []func()) {
		for _, h := range list {
			if role := map[string]string{"a": "master", "b": "master", "c": "metalogger"}[h.Name]; role != "" {
				kills = append(kills, h.daemon(role, "--voters", voters))
			}
			kills = append(kills, h.daemon("chunkd", "--dirs", "/var/lib/disk"))
		}
		a.await(len(list))
		c.must(c.Mount(a.Host, "/mnt/a"))
		return kills
	}
	kills := boot(hosts)
	a.run(`head -c 2M /dev/urandom > data; mkdir $P; cp data $P/old; echo x > $P/removed; sync $M; rm $P/removed; sync $M; umount $M`)
	a.status("that the mount has gone", func(s *wire.Status) bool { return len(s.Mounts) == 0 })
	c.must(c.Mount(off.Host, "/mnt/b"))
	off.run(`(cat data; sync $M/open; touch synced; while echo x; do sleep .1; done) > $M/open 2>&1 &
		until [ -e synced ]; do sleep .1; done`)
	off.PowerOff()
	for _, kill := range kills {
		kill()
	}

	boot(slices.Delete(slices.Clone(hosts), 1, 2))
	t.Cleanup(func() { _, _ = a.Run("timeout", "10", "umount", "-f", "-l", "/mnt/a") })
	a.status("that all is repaired", func(s *wire.Status) bool { return s.Safe == wire.LevelGood })
	c.site("far", work).run(`mkdir $P; echo x > $P/f; varve client add site --path /projects --mirror --out site.credential`)
	stopFeed := a.daemon("changes", "record", "--dir", "/var/lib/varve/master", "--of", "/tree", "--to", "/feed")
	names := fmt.Sprintf("OFF=%s ON=%s\n", off.Addr, hosts[4].Addr)
	for _, script := range operatorsDay {
		if out, err := a.RunFor(latency.Bound(time.Minute), "bash", a.bash(names+script)...); err != nil {
			t.Errorf("%s\n%s", script, out)
		}
	}
	stopFeed()
	a.status("that a file is coded", func(s *wire.Status) bool { return s.Chunks.Stripes != nil && s.Chunks.Stripes.Chunks > 0 })
	hosts[3].daemon("master", "--voters", "1=10.77.2.1:9419,3=10.77.2.3:9419,4=10.77.2.4:9419")
	a.run(names + operatorsEvening)
	a.status("that voter 4 votes", func(s *wire.Status) bool {
		return !slices.ContainsFunc(s.Advice, func(p wire.Problem) bool { return strings.HasPrefix(p.Kind, "voter-") })
	})
	const last = "varve master handover"
	a.run(last)

	ran := strings.Join(operatorsDay, "\n") + operatorsEvening + last
	for _, command := range a.commandsBelow("varve") {
		if !strings.Contains(ran, command) {
			t.Errorf("operatorsDay lacks %q", command)
		}
	}
}

// subcommand matches the subcommands that a help text lists after its usage.
var subcommand = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `)

// commandsBelow lists the commands down to the second level, without those of notForASite.
func (s siteHost) commandsBelow(command string) (list []string) {
	if slices.Contains(notForASite, strings.TrimPrefix(command, "varve ")) {
		return nil
	}
	if strings.Count(command, " ") == 2 { // each help costs a process
		return []string{command}
	}
	_, help, isGroup := strings.Cut(s.run(command+" --help"), command+" [command]\n")
	if !isGroup {
		return []string{command}
	}
	for _, m := range subcommand.FindAllStringSubmatch(help, -1) {
		if m[1] != "varve" { // an example
			list = append(list, s.commandsBelow(command+" "+m[1])...)
		}
	}
	return list
}
