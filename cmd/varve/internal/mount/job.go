package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/mount/watcher"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/daemon/procstatus"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/internal/security/keyfile"
)

// job is what a parent tells each of its workers, in JSON. So no edit of the configuration keeps a mount from coming
// back. Later versions must understand it. Its names of files are absolute.
type job struct {
	Cluster conf.Cluster
	Mount   conf.Mount
	Options fuse.Options

	Dir, Path, LogFile string
	KeyFile            string
	Key                []byte // that has come through a pipe
	Keyless            bool
	PasswordMD5        string

	// What the files had at first; see useSpare.
	SpareKey        []byte
	SpareCredential string
	credentialText  string // in place of the file

	OOMScore int // of a worker
}

func newJob(f *conf.File, a *arguments, opts fuse.Options, keys *auth.Keyring) (j *job, err error) {
	j = &job{
		Cluster: f.Cluster, Mount: f.Mount, Options: opts, Dir: a.dir, Path: a.path, LogFile: a.logFile,
		Keyless: a.keyless, PasswordMD5: a.passwordMD5,
	}
	j.Key, j.KeyFile = settings.ClientKey(keys)
	for _, name := range []*string{&j.Dir, &j.LogFile, &j.KeyFile, &j.Mount.Credential, &j.Mount.State} {
		if *name != "" && err == nil {
			*name, err = pathForWorker(*name)
		}
	}
	if keys != nil {
		j.SpareKey = keys.Now().InUse().Secret()
	} else if j.Mount.Credential != "" {
		j.SpareCredential, _ = conf.ReadText(j.Mount.Credential) // the worker says what is wrong
	}
	return j, err
}

// pathForWorker names a file for a process with another working directory, and other descriptors.
func pathForWorker(name string) (string, error) {
	if fd := slices.Index([]string{"/dev/stdin", "/dev/stdout", "/dev/stderr"}, name); fd >= 0 {
		name = fmt.Sprint("/dev/fd/", fd)
	}
	for _, own := range []string{"/dev/fd/", "/proc/self/fd/"} {
		if rest, ok := strings.CutPrefix(name, own); ok {
			return fmt.Sprintf("/proc/%d/fd/%s", procstatus.Number(os.Getpid()), rest), nil
		}
	}
	return filepath.Abs(name)
}

// useSpare lets a successor do without a key file or credential file that is gone, as its predecessor has done.
func (j *job) useSpare(log *slog.Logger) {
	var err error
	if j.KeyFile != "" {
		if _, err = keyfile.Open(j.KeyFile); err != nil {
			j.KeyFile, j.Key = "", j.SpareKey
		}
	} else if j.SpareCredential != "" {
		if _, err = credential.Read(j.Mount.Credential); err != nil {
			j.Mount.Credential, j.credentialText = "", j.SpareCredential
		}
	}
	if err != nil {
		log.Warn("the mount uses the key with which it was made, and follows no change of it; "+
			"put the file back, and run 'varve mount --reload'", "err", err)
	}
}

// parseJob has defaults for what an earlier version does not say.
func parseJob(text string) (*job, error) {
	f := conf.Default()
	j := &job{Cluster: f.Cluster, Mount: f.Mount, Options: fuse.DefaultOptions()}
	return j, json.Unmarshal([]byte(text), j)
}

// openLog makes a log that follows a rotation at each SIGHUP.
func (j *job) openLog(ctx context.Context) (log *slog.Logger, flush func(), err error) {
	if !parent.IsWorker() { // a worker has its parent's, and does not wait for the file's disk
		err = logTo(j.LogFile)
	}
	_, _ = time.Now().Zone() // reads its file now, while the last worker may still serve
	log, flush = daemon.WithSystemLog(daemon.Logger(j.Cluster.Log), slog.String("mount", j.Dir))
	daemon.OnHangup(ctx, func() {
		if err := logTo(j.LogFile); err != nil {
			log.Error("the log stays where it was", "err", err)
		}
		if parent.IsWorker() || j.Options.Meta {
			log.Info("reload: changed settings take effect at the next mount")
		}
	})
	return log, flush, err
}

// run mounts, and returns when it is unmounted and all is written.
func (j *job) run(ctx context.Context, version string) error {
	log, flush, err := j.openLog(ctx)
	defer flush()
	j.OOMScore = daemon.LowerOOMScore()
	text, jsonErr := json.Marshal(j)
	options, optionsErr := j.shownOptions()
	if err = cmp.Or(err, jsonErr, optionsErr); err != nil {
		return err
	}
	if j.Options.Meta {
		return newMounting(ctx, j, version, log).serveMeta(ctx)
	}
	daemon.SetOOMScore(min(j.OOMScore, -999)) // an idle worker is no larger, and can be replaced
	point, _ := filepath.EvalSymlinks(j.Dir)  // else the mount fails, too
	shutdown := make(chan parent.Stage, 3)
	watch := watcher.New(log, shutdown)
	defer watch.End()
	return parent.Run(ctx, parent.Config{
		Settings: string(text), Options: string(options), Log: log, Abort: fuse.AbortConnection,
		Shutdown: shutdown, Synced: watch.Synced,
		Mounted: func(monitor string) {
			watch.Start(point)
			announce(monitor, log)
		},
		GaveUp: func(kept []int) {
			logLosses(kept[keptClient], log.With("dir", j.Dir))
			watch.Crashed()
		},
		Env: slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, daemon.ReadyEnv+"=") }),
	})
}

// logLosses names what the last worker has lost, by number: only a client could ask for paths.
func logLosses(state int, log *slog.Logger) {
	var lost []inode.Ino
	file, err := os.Open(fmt.Sprint("/proc/self/fd/", state))
	if err == nil {
		defer file.Close()
		lost, err = client.Unsynced(file)
	}
	log.Error("what programs have stored into mappings and not synced may have been lost")
	if err != nil {
		log.Error("any write that was not synced may have been lost", "err", err)
	}
	for _, ino := range lost {
		log.Error("the last writes to a file may have been lost in a crash of the mount", "inode", uint64(ino))
	}
}

// announce tells whoever has started the mount that it is there.
func announce(monitor string, log *slog.Logger) {
	daemon.Detach()
	daemon.NotifyParent(monitor, nil)
	if err := daemon.NotifySystemd(); err != nil {
		log.Warn("a service that waits for this mount does not start", "err", err)
	}
}

// reload has this program take over some mounts.
func reload(ctx context.Context, dirs []string, version string) (errs error) {
	program, err := ownProgram()
	if err != nil {
		return err
	}
	defer program.Close()
	for _, dir := range dirs {
		err := parent.Reload(ctx, dir, program)
		if errors.Is(err, parent.ErrInterrupted) {
			return errors.Join(errs, fmt.Errorf("%s: %w", dir, err))
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s was not reloaded: %w", dir, err))
		} else {
			fmt.Printf("%s is now served by version %s\n", output.Printable(dir), version)
		}
	}
	return errs
}

// ownProgram opens this program, or a copy in memory if it lies on a FUSE mount. That may be the one to reload, or
// depend on it, and a worker cannot wait for its own mount to bring its code.
func ownProgram() (*os.File, error) {
	program, err := os.Open("/proc/self/exe")
	var fs unix.Statfs_t
	if err != nil || unix.Fstatfs(int(program.Fd()), &fs) == nil && fs.Type != unix.FUSE_SUPER_MAGIC {
		return program, err
	}
	defer program.Close()
	fd, err := unix.MemfdCreate("varve", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("memfd_create: %w; run a copy of the program on a local disk", err)
	}
	copied := os.NewFile(uintptr(fd), "copy of the program")
	if _, err := io.Copy(copied, program); err != nil {
		return nil, errors.Join(err, copied.Close())
	}
	return copied, nil
}
