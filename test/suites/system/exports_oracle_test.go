package system

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/internal/security/account"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
)

const (
	oracleFile = "../../../internal/security/exports/testdata/moosefs-3.0.117"
	oracleOpen = "10.77.2.1 / rw,alldirs,admin,maproot=0:0\n"
	oracleTree = `for d in . pub pub/a pub/a/b public home; do
		mkdir -p $d; chmod 777 $d; echo text >$d/all; echo text >$d/own; chmod 644 $d/all; chmod 600 $d/own; done`
)

// oracleProbe is a script that tries what exports allow and forbid, on names that begin with $n, and prints what has
// worked. It leaves out three differences from MooseFS: in Varve a mapped root makes no devices, under mapall only root
// sets ACLs, and O_TRUNC of an empty file is no truncation.
const oracleProbe = `umask 002; try() { if (eval "$1") >/dev/null 2>&1; then echo "$1"; fi; }
for what in 'ls' 'cat all' 'cat own' ': >>all' \
	'touch $n.f $n.g $n.h $n.i $n.j' 'mkdir $n.d $n.e' 'echo text | dd of=$n.f conv=notrunc,fsync' \
	'test -s $n.f && echo text | dd of=$n.f conv=fsync' \
	'truncate -cs 9 $n.g && test -s $n.g' 'truncate -cs 1 $n.g && test -s $n.g' 'chmod 660 $n.f' 'chown 7:7 $n.g' \
	'ln -s x $n.s' 'ln $n.f $n.l' 'mkfifo $n.p' 'cat own && mknod $n.c c 1 3' \
	'mv $n.h $n.m' 'mv $n.i $n.d/' 'mv $n.j $n.m' \
	'rm $n.l' 'rmdir $n.e' 'setfattr -n user.a -v b $n.f' 'test $(id -u) = 0 && setfacl -m u:7:r $n.f' \
	'mfssetgoal 1 $n.f' 'mfssetgoal 3 $n.f' 'mfssetgoal 4 $n.f' 'mfssettrashtime 0 $n.f' \
	'mfssettrashtime 10000 $n.f' 'mfssettrashtime 864000 $n.f' 'mfsseteattr -f noattrcache $n.f' \
	'mfsmakesnapshot $n.f $n.snap' 'mfsappendchunks $n.m $n.f; test -s $n.m && rm $n.m' 'mfssetquota -I 9999 $n.d'
do try "$what"; done`

// oracle is a MooseFS and a Varve side by side on one host, and two hosts without a key.
type oracle struct {
	t       *testing.T
	server  machine
	clients map[string]machine
	master  *os.Process // of MooseFS
	links   string      // directory of links that run Varve under the names of MooseFS's tools
	loads   int
}

// The same exports give the same rights as in MooseFS: by what mfsmount says, by what root and a user can do on the
// mounts, and by the owners and modes of what they have made.
func TestExportsAsMooseFS(t *testing.T) {
	if os.Getenv("VARVE_MOOSEFS") == "" {
		t.Skip("'make test-exports' runs this")
	}
	o := newOracle(t)
	text, err := os.ReadFile(oracleFile)
	if err != nil {
		t.Fatal(err)
	}
	blocks, mounts := strings.Split(string(text), "====\n"), 0
	for i := 1; i < len(blocks); i++ {
		parts := strings.Split(strings.TrimSpace(blocks[i]), "\n? ")
		o.load(parts[0])
		for k := 1; k < len(parts); k++ {
			mount, recorded, _ := strings.Cut(parts[k], " =>")
			mounts++
			answer := o.compare(parts[0], strings.Fields(mount), mounts)
			if parts[k] = mount + " => " + answer; answer != strings.TrimSpace(recorded) && os.Getenv("REWRITE") == "" {
				t.Errorf("%s\nMooseFS answers %s, and has answered%s", parts[0], parts[k], recorded)
			}
		}
		blocks[i] = strings.Join(parts, "\n? ") + "\n"
	}
	o.load(oracleOpen)
	moose, varve := o.onBoth(`find . -printf '%p %U:%G %m\n' | sort`)
	if only := onlyIn(moose, varve) + "\nin Varve:" + onlyIn(varve, moose); moose != varve {
		t.Errorf("in MooseFS:%s", only)
	}
	t.Logf("%d files, %d mounts, %d inodes", len(blocks)-1, mounts, strings.Count(moose, "\n"))
	if os.Getenv("REWRITE") != "" {
		if err := os.WriteFile(oracleFile, []byte(strings.Join(blocks, "====\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func newOracle(t *testing.T) *oracle {
	needTool(t, "mfsmaster", "mfschunkserver", "mfsmount", "mfscli", "setfattr", "setfacl", "setpriv")
	a, b, c := machines(t)
	o := &oracle{t: t, server: a, clients: map[string]machine{"10.77.2.2": b, "10.77.2.3": c}, links: "/mnt/links"}
	for _, m := range []machine{a, b, c} {
		m.sh(fmt.Sprintf(`mkdir -p /mnt/x %s; cd %[1]s; cp %s varve
			for tool in mount setgoal settrashtime seteattr makesnapshot appendchunks setquota
			do ln varve mfs$tool; done`,
			o.links, program))
		t.Cleanup(func() { _, _ = m.Run("timeout", "10", "umount", "-f", "-l", "/mnt/x") })
	}
	b.sh("rm /etc/varve/*")
	c.sh("rm /etc/varve/*")
	a.daemon("master")
	a.daemon("chunkd")
	a.await(1)
	a.sh(`mkdir -p /mnt/mfs/hdd; cd /mnt/mfs; printf 'MFSM NEW' >metadata.mfs; echo $PWD/hdd >disks; echo '* /' >exports
		printf '%s\n' WORKING_USER=root WORKING_GROUP=root DATA_PATH=$PWD | tee master >chunkserver
		printf '%s\n' EXPORTS_FILENAME=$PWD/exports MATOML_LISTEN_PORT=9519 MATOCS_LISTEN_PORT=9520 \
			MATOCL_LISTEN_PORT=9521 >>master
		printf '%s\n' HDD_CONF_FILENAME=$PWD/disks MASTER_HOST=10.77.2.1 MASTER_PORT=9520 CSSERV_LISTEN_PORT=9522 \
			MASTER_RECONNECTION_DELAY=1 >>chunkserver`)
	o.master = o.start("master")
	o.start("chunkserver")
	a.sh("until mfscli -H 10.77.2.1 -P 9521 -SCS -p | grep -q 9522; do sleep 0.2; done")
	o.load(oracleOpen)
	o.onBoth(oracleTree)
	return o
}

func (o *oracle) start(role string) *os.Process {
	c := exec.Command("mfs"+role, "-f", "-c", "/mnt/mfs/"+role)
	if err := o.server.Start(c); err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() })
	return c.Process
}

// load gives both masters an exports file. Its first line shows when MooseFS has read it.
func (o *oracle) load(text string) {
	o.loads++
	mark := fmt.Sprint("/mark", o.loads, "x")
	o.server.sh(fmt.Sprintf("cat >/mnt/mfs/exports <<'END'\n192.0.2.1 %s\n%s\nEND\n%s exports load /mnt/mfs/exports",
		mark, text, program))
	if err := o.master.Signal(syscall.SIGHUP); err != nil {
		o.t.Fatal(err)
	}
	o.server.sh("until mfscli -H 10.77.2.1 -P 9521 -SEX -p | grep -q " + mark + "; do sleep 0.1; done")
}

// ways are the beginnings of a script that mounts MooseFS, and of one that mounts Varve.
func (o *oracle) ways() [2]string {
	const mount = "mfsmount /mnt/x -H 10.77.2.1"
	return [2]string{mount + " -P 9521", "export PATH=" + o.links + ":$PATH; " + mount}
}

// onBoth runs a script as root of the server, in both file systems.
func (o *oracle) onBoth(script string) (moose, varve string) {
	run := func(way string) string {
		return o.server.sh(way + " >/dev/null 2>&1\n(cd /mnt/x; " + script + "); umount /mnt/x")
	}
	return run(o.ways()[0]), run(o.ways()[1])
}

// compare mounts both file systems with mount, which is ADDRESS PATH [PASSWORD], and checks that they allow the same.
// It returns MooseFS's refusal, or the rights that it has granted.
func (o *oracle) compare(file string, mount []string, number int) string {
	args, probe := " -S "+mount[1], fmt.Sprintf(`(cd /mnt/x; n=r%d sh -c "$probe"
		n=u%[1]d setpriv --reuid 5000 --regid 5000 --clear-groups sh -c "$probe" | sed 's/^/user: /')`, number)
	if mount[1] == exports.MetaPath {
		args, probe = " -m", "ls /mnt/x"
	}
	if len(mount) > 2 {
		args += " -o mfspassword=" + mount[2]
	}
	var said, could [2]string
	for i, way := range o.ways() {
		out := o.clients[mount[0]].sh(fmt.Sprintf("probe=$(cat <<'END'\n%s\nEND\n)\nset +e\n%s%s 2>&1 || exit 0\n"+
			"echo ----; %s; umount /mnt/x", oracleProbe, way, args, probe))
		said[i], could[i], _ = strings.Cut(out, "----\n")
	}
	if refusalIn(said[0]) != refusalIn(said[1]) || could[0] != could[1] {
		o.t.Errorf("%s\n%v: MooseFS says %q, and allows:%s\nVarve says %q, and allows:%s",
			file, mount, said[0], onlyIn(could[0], could[1]), said[1], onlyIn(could[1], could[0]))
	}
	if refusal := refusalIn(said[0]); refusal != "" {
		return refusal
	}
	return o.rightsIn(said[0], mount[1])
}

// onlyIn lists the lines of one text that another lacks.
func onlyIn(text, other string) (only string) {
	for line := range strings.Lines(text) {
		if !strings.Contains("\n"+other, "\n"+line) {
			only += "\n\t" + strings.TrimSpace(line)
		}
	}
	return only
}

// refusalIn extracts from the output of either mount command why it was refused, or "" if it was not.
func refusalIn(said string) string {
	for _, r := range [][2]string{
		{"Password is needed|needs a password", "needs a password"}, {"Incorrect password|is wrong", "wrong password"},
		{"(?i)no such file", "no such directory"}, {"Permission denied|no export|no alldirs", "refused"},
	} {
		if regexp.MustCompile(r[0]).MatchString(said) {
			return r[1]
		}
	}
	return ""
}

// rightsIn turns what mfsmount says of its rights into options.
func (o *oracle) rightsIn(said, path string) string {
	options := "ro"
	for _, r := range [][2]string{
		{"read-write", "rw"}, {"not_restricted_ip", "dynamicip"}, {",admin", "admin"},
		{`umask set to (\d+)`, "umask=$1"},
		{`root mapped to (\S+)`, "maproot=$1"}, {`users mapped to (\S+)`, "mapall=$1"},
		{`setgoal limited to \((\d):(\d)\)`, "mingoal=$1,maxgoal=$2"}, {`commands: (\S+)`, "disable=$1"},
		{`settrashtime limited to \((\w+):(\w+)\)`, "mintrashtime=$1,maxtrashtime=$2"},
	} {
		form := regexp.MustCompile(r[0])
		word := form.ReplaceAllString(form.FindString(said), r[1])
		if strings.HasPrefix(word, "disable") {
			word = strings.ReplaceAll(word, ",", ":")
		}
		options += "," + word
	}
	table, _, err := exports.Parser{Owner: func(text string) (u auth.User, err error) {
		user, group, _ := strings.Cut(text, ":")
		if u.Uid, err = account.Users().ID(user); err == nil {
			u.Gid, err = account.Groups().ID(group)
		}
		return u, err
	}}.Parse("* " + path + " " + options)
	if err != nil || !strings.Contains(said, "accepted connection") {
		o.t.Fatalf("mfsmount says %q: %v", said, err)
	}
	return table[0].Options()
}
