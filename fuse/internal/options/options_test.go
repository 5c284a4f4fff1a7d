package options

import (
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestParseOptions(t *testing.T) {
	o, err := Parse("ro,nonempty, suid,noexec,fsname=here,readahead_kb=128,max_background=7,noatime,x-systemd.automount,mfscachemode=NEVER")
	if err != nil {
		t.Fatal(err)
	}
	if !o.ReadOnly || !o.NonEmpty || !o.Suid || o.Dev || !o.NoExec || o.FSName != "here" || o.ReadAheadKB != 128 || o.MaxBackground != 7 {
		t.Errorf("parsed as %+v", o)
	}
	if len(o.Ignored) != 2 || !strings.HasPrefix(o.Ignored[0], "x-systemd.automount: ") || !strings.HasPrefix(o.Ignored[1], "mfscachemode=NEVER: ") {
		t.Errorf("ignored %q", o.Ignored)
	}
	want := uintptr(unix.MS_RDONLY | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME)
	if got := o.MountFlags(); got != want {
		t.Errorf("flags %#x, want %#x", got, want)
	}
	if err := o.Apply("rw,nosuid"); err != nil || o.ReadOnly || o.Suid {
		t.Errorf("later words do not win: %+v, %v", o, err)
	}
}

func TestParseOptionsDefaults(t *testing.T) {
	o, err := Parse("")
	if err != nil {
		t.Fatal(err)
	}
	if o.ReadOnly || o.Suid || o.Dev || o.ReadAheadKB != defaultReadAheadKB || o.MaxBackground != DefaultMaxBackground {
		t.Errorf("defaults are %+v", o)
	}
	if got, want := o.MountFlags(), uintptr(unix.MS_NOSUID|unix.MS_NODEV); got != want {
		t.Errorf("flags %#x, want %#x", got, want)
	}
}

func TestParseOptionsErrors(t *testing.T) {
	f := func(words string, want ...string) {
		t.Helper()
		_, err := Parse(words)
		if err == nil {
			t.Errorf("%q is accepted", words)
			return
		}
		for _, w := range want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%q: error %q does not say %q", words, err, w)
			}
		}
	}
	f("ro,bogus", `"bogus"`, "known ones are", "allow_other", "fsname=NAME", "ro")
	f("ro=1", "takes no value")
	f("fsname", "needs a value")
	f("fsname=", "needs a value")
	f("max_background=0", "from 1 to 65535")
	f("max_background=many", "from 1 to 65535")
	f("mfsbogus", "known ones are")
	f("mfspassword", "needs a value")
}

// TestForeignOptions: whatever the manuals of mount(8) and mfsmount(8) list is understood. What is not a refusal
// with a remedy is accepted.
func TestForeignOptions(t *testing.T) {
	const mount8 = `async atime noatime auto noauto context=system_u:object_r:nfs_t:s0 defaults dev nodev diratime nodiratime dirsync exec noexec group
		iversion noiversion mand nomand _netdev nofail relatime norelatime strictatime nostrictatime lazytime nolazytime suid nosuid silent
		loud owner remount ro rw sync user nouser users user=joe comment=x x-initrd.mount X-mount.mkdir=0755 nosymfollow
		x-systemd.automount x-systemd.idle-timeout=60 x-systemd.requires=network-online.target x-gvfs-show`
	const mfsmount8 = `debug mfsmaster=m mfsport=9421 mfsbind=192.0.2.1 mfsproxy=127.0.0.1 mfssubfolder=/a mfsdonotrememberpassword mfsdebug
		mfsmemlock allowoomkiller mfslimitarenas=4 mfsmeta mfsflattrash mfsdelayedinit mfsmkdircopysgid=1 mfssugidclearmode=EXT mfscachemode=AUTO
		mfscachefiles mfsattrcacheto=1.0 mfsxattrcacheto=30.0 mfsentrycacheto=0 mfsdirentrycacheto=1 mfsnegentrycacheto=0
		mfssymlinkcacheto=300 mfsgroupscacheto=300 mfsrlimitnofile=100000 mfsnice=-19 mfswritecachesize=256 mfsreadaheadsize=256
		mfsreadaheadleng=1048576 mfsreadaheadtrigger=1 mfserroronlostchunk mfserroronnospace mfsioretries=30 mfstimeout=0 mfslogretry=5
		mfsfsyncmintime=0.0 mfspreflabels=A+B;C mfsnoxattrs mfsnoposixlocks mfsnobsdlocks
		mfspassword=x mfspassfile=/x mfsmd5pass=0 askpassword`
	for _, word := range strings.Fields(mount8 + " " + mfsmount8) {
		_, rest := SplitMoose(word)
		if _, err := Parse(rest); err != nil {
			t.Error(err)
		}
	}
	if _, err := Parse("mfscfgfile=/x"); err == nil || !strings.Contains(err.Error(), "is not for Varve") {
		t.Errorf("mfscfgfile: %v", err)
	}
	if o, err := Parse("sloppy,bogus=1"); err != nil || len(o.Ignored) != 1 {
		t.Errorf("sloppy: %v, %q", err, o.Ignored)
	}
}

// The kernel gets a label with several categories in quotes, however the commas were protected.
func TestLabels(t *testing.T) {
	const label = "system_u:object_r:container_file_t:s0:c1,c2"
	want := []string{`context="` + label + `"`, "rootcontext=u:r:t:s0"}
	for _, typed := range []string{`"` + label + `"`, Escape(label)} {
		_, rest := SplitMoose("context=" + typed + ",ro,rootcontext=u:r:t:s0")
		if o, err := Parse(rest); err != nil || !o.ReadOnly || !slices.Equal(o.Labels, want) {
			t.Errorf("%s: %q, %v", typed, o.Labels, err)
		}
	}
	if _, err := Parse(`context=a\",allow_other`); err == nil {
		t.Error("a label with a quote in it is taken")
	}
}

// TestOptionsWithCommas: a value may have any character.
func TestOptionsWithCommas(t *testing.T) {
	for _, name := range []string{"varve#a:1,b:2", `a\b`, `say "so"`, "größe 大,", ",", " x"} {
		o, err := Parse("ro,fsname=" + Escape(name) + ",noexec")
		if err != nil || o.FSName != strings.TrimSpace(name) && o.FSName != name || !o.NoExec {
			t.Errorf("%q is read as %q, %v", name, o.FSName, err)
		}
		moose, rest := SplitMoose("mfsmaster=m,fsname=" + Escape(name))
		if o, err := Parse(rest); err != nil || o.FSName != name || moose["mfsmaster"] != "m" {
			t.Errorf("%q is split into %v and %q, %v", name, moose, rest, err)
		}
	}
	if o, err := Parse(`fsname="a,b",ro`); err != nil || o.FSName != "a,b" || !o.ReadOnly {
		t.Errorf("in quotes: %+v, %v", o, err)
	}
}

func TestSplitMooseOptions(t *testing.T) {
	moose, rest := SplitMoose("nonempty,mfsmaster=10.0.0.1,mfsport=9999,mfssubfolder=/logs,ro")
	if rest != "nonempty,ro" || moose["mfsmaster"] != "10.0.0.1" || moose["mfsport"] != "9999" || moose["mfssubfolder"] != "/logs" {
		t.Errorf("split into %v and %q", moose, rest)
	}
	if moose, rest := SplitMoose("rw"); len(moose) != 0 || rest != "rw" {
		t.Errorf("split into %v and %q", moose, rest)
	}
}

func TestOptionsHelpNamesAll(t *testing.T) {
	help := Help()
	for _, k := range effects {
		if !strings.Contains(help, k.name) || k.help == "" {
			t.Errorf("no help for %q", k.name)
		}
	}
}

func FuzzParseOptions(f *testing.F) {
	for _, s := range []string{"", ",", "ro", "fsname=a=b", "=", "max_background=-1", "x-", "mfsmaster=,ro"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if o, err := Parse(s); err == nil && (o.MaxBackground < 1 || o.MaxBackground > maxBackground) {
			t.Errorf("%q gives %+v", s, o)
		}
		SplitMoose(s)
	})
}

func TestStrictestFsyncOptionCounts(t *testing.T) {
	const off = -1
	for words, want := range map[string]time.Duration{
		"fsync_on_close,mfsfsyncmintime=5":     0,
		"mfsfsyncmintime=5,fsync_on_close":     0,
		"fsync_on_close,mfsfsyncbeforeclose=0": 0,
		"mfsfsyncmintime=5":                    5 * time.Second,
		"mfsfsyncbeforeclose=No":               off,
	} {
		if o, err := Parse(words); err != nil || o.FsyncOnClose != (want != off) || o.FsyncMinOpen != max(want, 0) {
			t.Errorf("%s: %v after %v, %v", words, o.FsyncOnClose, o.FsyncMinOpen, err)
		}
	}
}

func TestApplyIgnored(t *testing.T) {
	o := Options{Ignored: []string{"mfscachemode=DIRECT: caches are right: always", "mfsfsyncbeforeclose: no", "nofail: no"}}
	if o.ApplyIgnored(); !o.DirectIO || !o.FsyncOnClose || len(o.Ignored) != 1 {
		t.Errorf("%+v", o)
	}
}
