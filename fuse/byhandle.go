package fuse

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
)

// A file handle is an inode number, and a removed file keeps its number in the trash. Its handle must be stale all the
// same, while its path below the trash opens it. For an inode that the kernel has cached the OPEN is the same in
// both cases, so the mount looks at the calling thread.

// staleHandle says whether an open of an inode must fail with ESTALE because it is in the trash.
func (f *fileSystem) staleHandle(ctx context.Context, ino inode.Ino, thread uint32) bool {
	return f.inTrash(ctx, ino) && opensByHandle(ctx, thread)
}

// opensByHandle says whether a thread that waits for the mount is one of the kernel's NFS server, or is in
// open_by_handle_at(2). When the kernel does not tell, it says no.
func opensByHandle(ctx context.Context, thread uint32) bool {
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread)); err != nil || string(name) == "nfsd\n" {
		return err == nil
	}
	for pause := 10 * time.Microsecond; pause < time.Second; pause *= 2 {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread))
		if err != nil {
			break
		}
		if call, _, _ := strings.Cut(string(line), " "); call != "running\n" {
			return call == strconv.Itoa(unix.SYS_OPEN_BY_HANDLE_AT)
		}
		client.Waits(ctx)
		time.Sleep(pause) // it has sent the request and is not asleep yet
	}
	return false
}
