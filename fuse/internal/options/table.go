package options

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/client"
)

// option is one word that -o knows: of our own, of mount(8), of fuse(8) or of mfsmount(8). Some are
// hints: nothing has to be done for them here, or cannot be and nobody is misled. Where somebody would be, they are refused.
type option struct {
	name  string                               // with a * at its end: all that begin so
	value string                               // what must follow "=", empty for a bare word
	help  string                               // of a hint or a refusal: the reason
	set   func(o *Options, value string) error // nil: it is a hint
	wrong bool                                 // it is refused
	lax   bool                                 // it is accepted with or without a value
}

// flag makes an option without a value.
func flag(name, help string, set func(o *Options)) option {
	return option{name: name, help: help, set: func(o *Options, _ string) error { set(o); return nil }}
}

// text makes an option with a string.
func text(name, value, help string, field func(o *Options) *string) option {
	return option{name: name, value: value, help: help, set: func(o *Options, v string) error {
		if v == "" {
			return fmt.Errorf("needs a value: %s=%s", name, value)
		}
		*field(o) = v
		return nil
	}}
}

// number makes an option with an integer between low and high.
func number(name, value, help string, low, high int, set func(o *Options, n int)) option {
	return option{name: name, value: value, help: help, set: func(o *Options, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < low || n > high {
			return fmt.Errorf("is %q, it must be a number from %d to %d", v, low, high)
		}
		set(o, n)
		return nil
	}}
}

// hints makes options that are accepted without effect, with or without a value.
func hints(reason, names string) (list []option) {
	for _, name := range strings.Fields(names) {
		list = append(list, option{name: name, help: reason})
	}
	return list
}

// refusals makes options whose users would be misled if they were hints.
func refusals(reason, names string) (list []option) {
	for _, name := range strings.Fields(names) {
		list = append(list, option{name: name, help: reason, wrong: true})
	}
	return list
}

// effects are the options with an effect; 'varve mount --help' shows them.
var effects = []option{
	flag("ro", "read-only", func(o *Options) { o.ReadOnly = true }),
	flag("rw", "read and write (default)", func(o *Options) { o.ReadOnly = false }),
	text("credential", "FILE", "mount with this file of 'varve client add'",
		func(o *Options) *string { return &o.Credential }),
	text("mfspassword", "PASSWORD", "mount under the exports, with this password",
		func(o *Options) *string { return &o.Password }),
	text("mfsmd5pass", "MD5", "the same with its MD5", func(o *Options) *string { return &o.PasswordMD5 }),
	text("mfspassfile", "FILE", "the same with the first line of a file",
		func(o *Options) *string { return &o.PasswordFile }),
	flag("askpassword", "ask for that password", func(o *Options) { o.AskPassword = true }),
	flag("remount", "change a mount: ro, suid, dev, exec, nosymfollow and their opposites", func(o *Options) { o.Remount = true }),
	flag("suid", "honour suid and sgid bits", func(o *Options) { o.Suid = true }),
	flag("nosuid", "do not honour suid and sgid bits (default)", func(o *Options) { o.Suid = false }),
	flag("dev", "honour device files", func(o *Options) { o.Dev = true }),
	flag("nodev", "do not honour device files (default)", func(o *Options) { o.Dev = false }),
	flag("exec", "programs may be run (default)", func(o *Options) { o.NoExec = false }),
	flag("noexec", "programs may not be run", func(o *Options) { o.NoExec = true }),
	flag("relatime", "a read moves the time of access if that is older than the last change, or than a day (default)", func(o *Options) { o.Atime = client.Relatime }),
	flag("noatime", "no read moves the time of access", func(o *Options) { o.Atime = client.Noatime }),
	flag("strictatime", "every read moves the time of access", func(o *Options) { o.Atime = client.Strictatime }),
	flag("nodiratime", "no read of a directory moves its time of access", func(o *Options) { o.NoDirAtime = true }),
	flag("nosymfollow", "symbolic links are not followed", func(o *Options) { o.NoSymlinks = true }),
	flag("sync", "every write and every change of a name is durable when it returns", func(o *Options) { o.Sync = true }),
	flag("async", "writes are durable after fsync (default)", func(o *Options) { o.Sync = false }),
	flag("dirsync", "every change of a name is durable when it returns", func(o *Options) { o.DirSync = true }),
	flag("fsync_on_close", "what was written to a file is durable when close returns",
		func(o *Options) { o.FsyncOnClose, o.FsyncMinOpen = true, 0 }),
	flag("nonempty", "mount over a directory that is not empty, or over another mount of Varve", func(o *Options) { o.NonEmpty = true }),
	flag("allow_other", "all users may enter (default for root)", func(o *Options) { o.AllowOther = true }),
	flag("noallow_other", "only the mounting user may enter", func(o *Options) { o.AllowOther = false }),
	flag("bg", "mount at once, and connect to the masters when they are there; programs that use it wait until then", func(o *Options) { o.Later = true }),
	flag("fg", "connect to the masters, then mount (default, but not while systemd boots the host)", func(o *Options) { o.Later = false }),
	number("retry", "MINUTES", "how long to try to reach the masters (default: 30 seconds, with bg without end)", 0, 1e6,
		func(o *Options, n int) { o.Retry = time.Duration(n) * time.Minute }),
	number("stop_delay", "SECONDS", "serve for so long after SIGTERM, for programs that are stopped at the same time", 0, 3600,
		func(o *Options, n int) { o.StopDelay = time.Duration(n) * time.Second }),
	text("http", "HOST:PORT", "address of the metrics, in place of the setting mount.http",
		func(o *Options) *string { return &o.HTTP }),
	text("fsname", "NAME", "first column of df", func(o *Options) *string { return &o.FSName }),
	flag("direct_io", "reads and writes bypass the page cache; also as mfscachemode=DIRECT", func(o *Options) { o.DirectIO = true }),
	flag("inode32", "inode numbers and the counts of statfs fit into 32 bits, for old programs", func(o *Options) { o.Inode32 = true }),
	flag("noshortcircuit", "read from chunkservers of this host through a connection, not from their disks", func(o *Options) { o.NoShort = true }),
	{name: "local_lock", value: "KIND", help: "posix, flock or all: these locks hold on this mount only; none is the default", set: setLocalLock},
	number("readahead_kb", "KIB", "read-ahead of the kernel", 0, 1<<20, func(o *Options, n int) { o.ReadAheadKB = n }),
	number("max_background", "N", "asynchronous requests in work", 1, maxBackground, func(o *Options, n int) { o.MaxBackground = n }),
	number("spin_us", "US", "how long to wait awake for the next request, up to 10000 microseconds; 0: sleep at once", 0, maxSpinUS, func(o *Options, n int) { o.SpinUS = n }),
	flag("debug", "log every request of the kernel", func(o *Options) { o.Debug = true }),
	flag("mfsmeta", "mount the removed files, in the form that mfsmount(8) -m has; only for root", func(o *Options) { o.Meta = true }),
	flag("mfsflattrash", "with mfsmeta: without sub-directories", func(o *Options) { o.FlatTrash = true }),
}

// synonyms are other words for the same.
var synonyms = map[string]string{
	"allow_root": "allow_other", "atime": "relatime", "norelatime": "relatime", "nostrictatime": "relatime",
	"mfsdelayedinit": "bg", "mfsnostdmountoptions": "noallow_other", "mfssuid": "suid", "mfsdev": "dev", "mfsdebug": "debug",
}

// knownOptions is the one table of all others.
var knownOptions = slices.Concat(effects,
	[]option{
		flag("diratime", "", func(o *Options) { o.NoDirAtime = false }),
		flag("symfollow", "", func(o *Options) { o.NoSymlinks = false }),
		flag("sloppy", "", func(o *Options) { o.Sloppy = true }),
		{name: "mfsfsyncbeforeclose", lax: true, set: func(o *Options, v string) error {
			if slices.Contains([]string{"0", "no", "false", "off"}, strings.ToLower(v)) {
				return nil
			}
			return setFsyncMinTime(o, "0")
		}},
		{name: "mfsfsyncmintime", lax: true, set: setFsyncMinTime},
		label("context"), label("fscontext"), label("defcontext"), label("rootcontext"),
	},
	hints("it is for mount(8), systemd or autofs", `defaults auto noauto user nouser users nofail _netdev _rnetdev owner group comment
		x-* X-* uhelper helper silent loud`),
	hints("it has no meaning for this file system", "iversion noiversion mand nomand lazytime nolazytime mfsdonotrememberpassword"),
	hints("the mount settles it with the kernel", `default_permissions subtype fd rootmode user_id group_id blksize max_read max_write max_readahead
		big_writes async_read sync_read auto_unmount hard_remove use_ino readdir_ino remember noforget intr nointr intr_signal
		clone_fd max_threads max_idle_threads no_remote_lock no_remote_flock no_remote_posix_lock splice_* no_splice_*`),
	hints("caches are always right: the masters recall what another mount changes", `kernel_cache auto_cache noauto_cache attr_timeout
		ac_attr_timeout entry_timeout negative_timeout mfscachefiles mfscachemode mfsattrcacheto mfsxattrcacheto mfsentrycacheto
		mfsdirentrycacheto mfsnegentrycacheto mfssymlinkcacheto mfsgroupscacheto mfsreaddirplusminto mfsstatfscachemode`),
	hints("memory follows the settings mount.write-buffer, mount.read-ahead and mount.cache", `mfswritecachesize mfsreadaheadsize
		mfsreadaheadleng mfsreadaheadtrigger mfsmemlock mfslimitarenas`),
	hints("the mount sets the limits of its process itself", "mfsrlimitnofile mfsnice allowoomkiller mfsallowoomkiller"),
	hints("an operation waits until it can be done; the setting mount.timeout ends it before", `mfsioretries mfslogretry mfstimeout
		mfserroronlostchunk mfserroronnospace`),
	hints("suid and sgid bits follow the rules of Linux", "mfssugidclearmode mfsmkdircopysgid"),
	hints("extended attributes and locks always work, and for all mounts", "mfsnoxattr mfsnoxattrs mfsnoposixlock mfsnoposixlocks mfsnobsdlock mfsnobsdlocks"),
	hints("the routes of this host settle from which address it connects", "mfsbind"),
	hints("tools ask the mount itself", "mfsproxy"),
	hints("the mount chooses the copy to read by itself", "mfspreflabels"),
	refusals("is not for Varve: put the options of that file behind -o, or into mount.options of the configuration", "mfscfgfile"),
	refusals("says what to mount, which belongs before the mount point: HOST:PORT:/SUBDIR", strings.Join(mooseWords, " ")),
	refusals("is not for Varve, where files have owners and modes of their own: leave it out, and use chown and chmod", "uid gid umask"),
)

// setLocalLock reads local_lock, whose values are those of nfs(5).
func setLocalLock(o *Options, kind string) error {
	if !slices.Contains([]string{"none", "posix", "flock", "all"}, kind) {
		return fmt.Errorf("is %q, it must be none, posix, flock or all", kind)
	}
	o.LocalPOSIX, o.LocalFlock = kind == "posix" || kind == "all", kind == "flock" || kind == "all"
	return nil
}

// setFsyncMinTime reads mfsfsyncmintime, which is fsync_on_close for files that were open for so many seconds. Of
// several such options the strictest counts, so that one from an old fstab weakens no new one.
func setFsyncMinTime(o *Options, seconds string) error {
	const never = 1e9 // fits a time.Duration
	n, err := strconv.ParseFloat(cmp.Or(seconds, "0"), 64)
	if err != nil || math.IsNaN(n) {
		return fmt.Errorf("is %q, it must be a number of seconds", seconds)
	}
	if open := time.Duration(min(max(n, 0), never) * float64(time.Second)); !o.FsyncOnClose || open < o.FsyncMinOpen {
		o.FsyncOnClose, o.FsyncMinOpen = true, open
	}
	return nil
}

// label makes an option that goes to SELinux.
func label(name string) option {
	return option{name: name, value: "LABEL", set: func(o *Options, v string) error {
		if strings.Contains(v, `"`) {
			return fmt.Errorf("is %q, a label has no quotes in it", v)
		}
		if strings.Contains(v, ",") { // between categories; the kernel would take it for the end of the option
			v = `"` + v + `"`
		}
		o.Labels = append(o.Labels, name+"="+v)
		return nil
	}}
}

// findOption gives the entry of a name, nil: there is none.
func findOption(name string) *option {
	if same, ok := synonyms[name]; ok {
		name = same
	}
	i := slices.IndexFunc(knownOptions, func(k option) bool {
		prefix, open := strings.CutSuffix(k.name, "*")
		return k.name == name || open && strings.HasPrefix(name, prefix)
	})
	if i < 0 {
		return nil
	}
	return &knownOptions[i]
}

// knownNames are the options with an effect, in order of the alphabet.
func knownNames() []string {
	var names []string
	for _, k := range effects {
		names = append(names, k.usage())
	}
	slices.Sort(names)
	return names
}

// usage is an option with what must follow it.
func (k *option) usage() string {
	if k.value == "" {
		return k.name
	}
	return k.name + "=" + k.value
}

// Help is one line for each option, for a command's help.
func Help() string {
	var b strings.Builder
	for _, k := range effects {
		fmt.Fprintf(&b, "  %-24s %s\n", k.usage(), k.help)
	}
	b.WriteString("The other options of mount(8), fuse(8) and mfsmount(8) are accepted where nothing has to be done for them.\n")
	return b.String()
}
