package proc

import (
	"bufio"
	"bytes"
	"os"
	"regexp"
	"sync"
)

// Walk says where in its path a thread is that asks for a directory's attributes.
type Walk uint8

// The places.
const (
	Unknown Walk = iota // it may be about to follow a name in the directory, and may hold its lock
	Walking             // it is about to follow one, without the lock
	Walked              // it follows none for which it has not asked before
)

// Functions in a thread's kernel stack (fs/namei.c). A kernel that names them otherwise leaves its threads Unknown.
var (
	walks     = regexp.MustCompile(`\] link_path_walk`)
	looksUp   = regexp.MustCompile(`\] (lookup_one|lookup_noperm)`) // as nfsd and overlayfs do
	afterWalk = regexp.MustCompile(`\] (may_create|may_delete|path_openat|notify_change|fuse_getattr|do_faccessat|` +
		`\w*sys_(f?chdir|inotify_add_watch)|vfs_getxattr|` +
		`vfs_(create|mknod|mkdir|symlink|link|unlink|rmdir|rename|setxattr|removexattr|set_acl|remove_acl))[_.+]`)
)

// namesWalks reports whether the kernel's stacks can show link_path_walk. Some functions of afterWalk call it, so without
// that name they would prove nothing.
var namesWalks = sync.OnceValue(func() bool {
	symbols, err := os.Open("/proc/kallsyms")
	if err != nil {
		return false
	}
	defer symbols.Close()
	for lines := bufio.NewScanner(symbols); lines.Scan(); {
		if bytes.Contains(lines.Bytes(), []byte(" link_path_walk")) {
			return true
		}
	}
	return false
})

// WalkOf looks at a thread that waits for the mount.
func WalkOf(thread uint32) Walk {
	if !Shows(thread) || !namesWalks() || SyscallOf(thread) == "" { // only a thread that sleeps has a steady stack
		return Unknown
	}
	return walkIn(readOf(thread, "stack"))
}

func walkIn(stack []byte) Walk {
	switch {
	case looksUp.Match(stack):
	case walks.Match(stack):
		return Walking
	case afterWalk.Match(stack):
		return Walked
	}
	return Unknown
}
