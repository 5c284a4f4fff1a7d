// Package options parses the options of a mount, which package fuse exports. It has no state.
package options

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
)

// Options is what `-o` of a mount command or fstab can say.
type Options struct {
	ReadOnly   bool
	NonEmpty   bool // mount over a directory that has entries or is mounted on
	AllowOther bool // users other than the mounting one may enter
	Suid       bool // honour suid and sgid bits
	Dev        bool // honour device files
	NoExec     bool
	Sync       bool // every write is durable when it returns
	DirSync    bool
	NoSymlinks bool   // do not follow symbolic links
	FSName     string // first column of df and /etc/mtab; empty: chosen by Mount
	Debug      bool   // log every request
	DirectIO   bool   // reads and writes bypass the page cache
	Inode32    bool   // st_ino and the counts of statfs(2) fit into 32 bits
	NoShort    bool   // read from chunkservers of this host over the network, too

	ReadAheadKB   int // of the kernel, KiB
	MaxBackground int // requests of read-ahead and asynchronous I/O in work
	SpinUS        int // how long to wait awake for the kernel's next request, us

	FsyncOnClose bool          // close(2) of a descriptor that can write is an fsync
	FsyncMinOpen time.Duration // only if it was open for so long

	LocalPOSIX bool // locks of fcntl(2) hold on this mount only
	LocalFlock bool // those of flock(2) do

	Atime      client.AtimeMode
	NoDirAtime bool // reading a directory does not move its time of access

	Later   bool          // mount before the masters are there
	Retry   time.Duration // how long to try to reach the masters; negative: as is usual
	Remount bool          // change the options of what is mounted

	StopDelay time.Duration // for how long a mount serves on after a signal to end

	Credential string // its file; empty: as the configuration says
	HTTP       string // address of the metrics; likewise

	// The password of an export, in one of these ways.
	Password, PasswordMD5, PasswordFile string
	AskPassword                         bool

	Meta      bool // the removed files (MountMeta), not the file system
	FlatTrash bool // all of them in one directory there

	Labels  []string // context=... and the like of SELinux
	Sloppy  bool     // unknown options are hints
	Ignored []string // hints that need no effect here, each with the reason
}

// Bounds and defaults of the numbers.
const (
	defaultReadAheadKB   = 512 // also what a fault in a mapping reads; the mount itself reads further ahead
	DefaultMaxBackground = 256
	maxBackground        = 65535
	defaultSpinUS        = 50
	maxSpinUS            = 10000
)

// Default are those of an empty option string. As with other network
// file systems, suid bits and device files count only when asked for; all
// users may enter when root mounts.
func Default() Options {
	return Options{
		AllowOther:    os.Geteuid() == 0,
		ReadAheadKB:   defaultReadAheadKB,
		MaxBackground: DefaultMaxBackground,
		SpinUS:        defaultSpinUS,
		Retry:         -1,
	}
}

// Parse reads the comma-separated words behind -o on top of the
// defaults. Unknown words are an error that lists the known ones.
func Parse(words string) (Options, error) {
	o := Default()
	err := o.Apply(words)
	return o, err
}

// Apply reads more comma-separated words; later ones win, but see setFsyncMinTime.
func (o *Options) Apply(words string) error {
	for _, word := range splitWords(words) {
		if err := o.applyOne(word); err != nil {
			return err
		}
	}
	return nil
}

// ApplyIgnored reads the ignored words again. An earlier release may have parsed them, before they had an effect.
func (o *Options) ApplyIgnored() {
	ignored := o.Ignored
	o.Ignored = nil
	for _, hint := range ignored {
		if word, _, _ := strings.Cut(hint, ": "); o.applyOne(word) != nil {
			o.Ignored = append(o.Ignored, hint)
		}
	}
}

func (o *Options) applyOne(word string) error {
	if strings.EqualFold(word, "mfscachemode=DIRECT") { // its other values are hints
		word = "direct_io"
	}
	name, value, hasValue := strings.Cut(word, "=")
	k := findOption(name)
	switch {
	case k == nil && o.Sloppy:
		o.Ignored = append(o.Ignored, word+": it is unknown")
		return nil
	case k == nil:
		return fmt.Errorf("unknown mount option %q; the known ones are %s", name, strings.Join(knownNames(), ", "))
	case k.wrong:
		return fmt.Errorf("mount option %q %s", name, k.help)
	case k.set == nil:
		o.Ignored = append(o.Ignored, word+": "+k.help)
		return nil
	case k.lax:
	case k.value == "" && hasValue:
		return fmt.Errorf("mount option %q takes no value", name)
	case k.value != "" && !hasValue:
		return fmt.Errorf("mount option %q needs a value: %s=%s", name, name, k.value)
	}
	if err := k.set(o, value); err != nil {
		return fmt.Errorf("mount option %q %w", name, err)
	}
	return nil
}

// splitWords cuts an option string at its commas. A value may have commas behind backslashes, as
// fusermount3 reads them, or in double quotes, as mount(8) does.
func splitWords(words string) (list []string) {
	var word strings.Builder
	quoted, escaped := false, false
	for _, r := range words {
		switch {
		case escaped:
			word.WriteRune(r)
			escaped = false
		case r == '\\':
			escaped = true
		case r == '"':
			quoted = !quoted
		case r == ',' && !quoted:
			list = append(list, strings.TrimSpace(word.String()))
			word.Reset()
		default:
			word.WriteRune(r)
		}
	}
	return slices.DeleteFunc(append(list, strings.TrimSpace(word.String())), func(w string) bool { return w == "" })
}

// Escape makes a value one that may stand in an option string.
func Escape(value string) string {
	return strings.NewReplacer(`\`, `\\`, `,`, `\,`, `"`, `\"`).Replace(value)
}

// mooseWords are the options of mfsmount that say what to mount.
var mooseWords = []string{"mfsmaster", "mfsport", "mfssubfolder"}

// SplitMoose takes mfsmaster=, mfsport= and mfssubfolder= out of an
// option string and returns them and the rest.
func SplitMoose(words string) (moose map[string]string, rest string) {
	moose = make(map[string]string)
	var others []string
	for _, word := range splitWords(words) {
		name, value, ok := strings.Cut(word, "=")
		if ok && slices.Contains(mooseWords, name) {
			moose[name] = value
		} else {
			others = append(others, Escape(word))
		}
	}
	return moose, strings.Join(others, ",")
}

// MountFlags are the flags of mount(2).
func (o *Options) MountFlags() uintptr {
	var f uintptr
	for _, b := range []struct {
		on   bool
		flag uintptr
	}{
		{o.ReadOnly, unix.MS_RDONLY},
		{!o.Suid, unix.MS_NOSUID},
		{!o.Dev, unix.MS_NODEV},
		{o.NoExec, unix.MS_NOEXEC},
		{o.Sync, unix.MS_SYNCHRONOUS},
		{o.DirSync, unix.MS_DIRSYNC},
		{o.NoSymlinks, unix.MS_NOSYMFOLLOW},
		{o.Atime == client.Noatime, unix.MS_NOATIME},
		{o.Atime == client.Strictatime, unix.MS_STRICTATIME},
		{o.NoDirAtime, unix.MS_NODIRATIME},
	} {
		if b.on {
			f |= b.flag
		}
	}
	return f
}

// LocalLocks are the flags of INIT without which the kernel keeps locks to itself.
func (o *Options) LocalLocks() (flags uint64) {
	if o.LocalPOSIX {
		flags |= gofuse.CAP_POSIX_LOCKS
	}
	if o.LocalFlock {
		flags |= gofuse.CAP_FLOCK_LOCKS
	}
	return flags
}

// HelperWords are the same for fusermount3, which takes words.
func (o *Options) HelperWords() []string {
	pick := func(on bool, yes, no string) string {
		if on {
			return yes
		}
		return no
	}
	words := []string{
		pick(o.ReadOnly, "ro", "rw"),
		pick(o.Suid, "suid", "nosuid"),
		pick(o.Dev, "dev", "nodev"),
		pick(o.NoExec, "noexec", "exec"),
	}
	if o.Sync {
		words = append(words, "sync")
	}
	if o.DirSync {
		words = append(words, "dirsync")
	}
	if o.Atime == client.Noatime {
		words = append(words, "noatime")
	}
	return words
}

// Within lowers what the kernel may ask for ahead of programs to what there is memory for.
// A READ takes its size twice: where the answer is made, and where the bytes came from.
func (o *Options) Within(memory int64) {
	o.MaxBackground = int(min(int64(o.MaxBackground), max(memory/(2*abi.MaxRequest), backgroundLeast)))
	o.ReadAheadKB = int(min(int64(o.ReadAheadKB), max(memory/4, abi.MaxRequest)>>10))
}

const backgroundLeast = 4 // requests
