package rig

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/servers"
)

type mountRole struct {
	MountOptions
	Dir, Master, Name string
}

// dropCapabilities drops the Linux capabilities in r.Lacks. Each thread has its own set, so if it has dropped any, it
// executes the program again.
func (r *mountRole) dropCapabilities() (err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	again := false
	for _, c := range r.Lacks {
		if has, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, c, 0, 0, 0); has == 1 {
			again, err = true, errors.Join(err, unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0))
		}
	}
	if err != nil || !again {
		return err
	}
	return unix.Exec(os.Args[0], os.Args, os.Environ())
}

func (r *mountRole) Run(life context.Context, log *slog.Logger, ready func()) error {
	opts, err := fuse.ParseOptions(r.Options)
	if err = errors.Join(err, r.dropCapabilities()); err != nil {
		return err
	}
	if err := fuse.CleanStale(r.Dir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
	defer cancel()
	notify := fuse.NewNotifier()
	key := []byte(servers.Key)
	if r.Credential != "" {
		key = nil
	}
	intents := r.Dir + ".intents"
	if opts.DirSync {
		intents = ""
	}
	c, err := client.Connect(ctx, client.Config{
		Masters: []string{r.Master}, Key: key, Credential: r.Credential, Path: r.Path, Host: r.Name, Mount: r.Dir,
		Mode:     fuse.Mode(),
		ReadOnly: opts.ReadOnly, NoShort: opts.NoShort, Atime: opts.Atime, NoDirAtime: opts.NoDirAtime, Notify: notify, Log: log, Timeout: r.Timeout, Intents: intents,
	})
	if err != nil {
		return err
	}
	s, err := fuse.Mount(fuse.Config{
		Client: c, Mountpoint: r.Dir, Options: opts, Source: r.Master, Notifier: notify, Log: log,
	})
	if err == nil {
		unmounted := make(chan struct{})
		go func() { s.Serve(); close(unmounted) }()
		ready()
		select {
		case <-life.Done():
			if r.Forced {
				err = s.Abort()
			} else if err = s.Unmount(); err != nil {
				err = errors.Join(err, s.Abort())
			}
		case <-unmounted:
		}
	}
	closing, cancelClose := context.WithTimeout(context.Background(), process.Patience)
	defer cancelClose()
	return errors.Join(err, c.Close(closing))
}
