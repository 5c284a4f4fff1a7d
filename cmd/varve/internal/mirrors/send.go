package mirrors

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/internal/mirror/stream"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/wire"
)

const minPart = 1e6

// sending has the flags of send.
type sending struct {
	since, out, token, credential string

	split conf.Size
	limit *uint64
	again []string
}

// SendCommand is 'varve send'.
func SendCommand() *cobra.Command {
	const long = `'varve receive' makes a directory of the stream again, and 'varve inspect stream' reads it without a cluster. It is
compressed and checksummed, but not encrypted. Files that cannot be read are named and left out; the exit status is
then 1.

DIR is a path on a mount, or varve:/PATH. The command needs the cluster key, or --credential.`
	var s sending
	c := dirCommand("send DIR SNAPSHOT", "write a snapshot, or its changes since another, as a stream", long, cobra.ExactArgs(2), s.run)
	c.Example = "  varve send /mnt/a/projects sunday --split 100GB --out sunday.varve\n" +
		"  varve send /mnt/a/projects monday --since sunday > monday.varve"
	f := c.Flags()
	f.StringVar(&s.since, "since", "", "send only the changes since this `snapshot`, which the receiver must have")
	f.StringVar(&s.out, "out", "", "new `file` to write, instead of standard output")
	f.Var(&s.split, "split", "write parts of this size, named as --out with .0001 and so on")
	f.StringVar(&s.token, "resume", "", "send only the rest of a stream that was cut; 'varve receive' prints the `token`")
	f.StringArrayVar(&s.again, "again", nil, "with --since: `path` of a file that an earlier stream lacks, as it was printed")
	f.StringVar(&s.credential, "credential", "", "`file` of 'varve client add' with --mirror or --admin, instead of the cluster key")
	addLimitFlag(c, &s.limit)
	return c
}

func (s *sending) check(c *call) error {
	if s.out == "-" {
		s.out = ""
	}
	switch split := c.cmd.Flags().Changed("split"); {
	case split && s.out == "":
		return errors.New("--split needs a name for the parts; give it with --out")
	case split && s.split < minPart:
		return errors.New("--split needs a size of at least 1MB, such as 100GB")
	case len(s.again) > 0 && s.since == "":
		return errors.New("a stream without --since has all files; leave out --again")
	case s.out == "" && output.IsTerminal(os.Stdout):
		return errors.New("a stream is not for a terminal; redirect it, or give --out")
	}
	return nil
}

func (s *sending) open(c *call) error {
	if s.credential == "" {
		return c.openDir()
	}
	p, err := c.locate()
	if err != nil {
		return err
	}
	if p.ino != 0 && p.rest != "" {
		return syscall.ENOENT
	}
	cfg := c.clientConfig()
	cfg.Credential, cfg.Path, p.rest = s.credential, p.rest, ""
	if err := c.connect(cfg); err != nil {
		return err
	}
	return c.walk(p)
}

func (s *sending) job(c *call) (job send.Job, err error) {
	job = send.Job{Dir: c.dir, Limit: valueOr(s.limit, 0), GiveUp: true, Progress: new(send.Progress)}
	snaps, err := c.dir.Snaps(c.ctx)
	if err != nil {
		return job, err
	}
	snap, err := named(snaps, c.args[0])
	if err != nil {
		return job, err
	}
	if job.Snap = *snap; c.cmd.Flags().Changed("since") {
		job.Base, err = named(snaps, s.since)
	}
	if err == nil && c.cmd.Flags().Changed("resume") {
		job.Resume, err = delta.ParseToken(s.token)
	}
	if err != nil || job.Base == nil {
		return job, err
	}
	if job.Base.UUID.IsRepaired() {
		return job, fmt.Errorf("'varve filerepair' has changed snapshot %q, so it is unlike its earlier streams; give an older "+
			"one as --since, or send a new snapshot in full", s.since)
	}
	job.Again = make([]string, len(s.again))
	for i := 0; err == nil && i < len(s.again); i++ {
		job.Again[i], err = againPath(c, &job, s.again[i])
	}
	return job, err
}

// againPath returns the path within the base of a file that was given from the directory on, or with the directory.
func againPath(c *call, job *send.Job, given string) (string, error) {
	unquoted, _ := strconv.Unquote(given) // as output.Printable writes it
	for _, path := range []string{given, unquoted} {
		if filepath.IsAbs(path) {
			dir, _ := filepath.Abs(strings.TrimPrefix(c.path, "varve:"))
			path, _ = filepath.Rel(dir, path)
		}
		if path = filepath.Clean(path); path == "." || !filepath.IsLocal(path) {
			continue
		}
		if slot, err := job.Find(c.ctx, path); slot != 0 || err != nil {
			return path, err
		}
	}
	return "", fmt.Errorf("--again %q: snapshot %q has no such file; give the path that it had then within the directory, as "+
		"'varve send' has printed it", given, job.Base.Name)
}

// hold keeps a snapshot, which may be nil, from expiring until release is called. A master that takes no changes can
// still send.
func (s *sending) hold(c *call, snap *wire.SnapInfo) (release func()) {
	if snap == nil {
		return func() {}
	}
	// The credential of a mirror has one hold, which its service may need for longer.
	if file, err := credential.Read(s.credential); err == nil && (&pull.Source{Name: file.Name}).Holds(*snap) {
		return func() {}
	}
	release, err := c.Keep(c.ctx, c.dir.Ino, snap, "send-")
	if err != nil {
		c.warn("snapshot %q is not held while it is sent: %v", snap.Name, c.explain(err))
		return func() {}
	}
	return release
}

func (s *sending) run(c *call) error {
	if err := s.check(c); err != nil {
		return err
	}
	if err := s.open(c); err != nil {
		return err
	}
	job, err := s.job(c)
	if err != nil {
		return err
	}
	defer s.hold(c, job.Base)()
	defer s.hold(c, &job.Snap)()
	signal.Ignore(syscall.SIGPIPE) // the session is to be closed
	var out io.WriteCloser
	sink := &lateSink{open: func(h delta.Header) (_ delta.Sink, err error) {
		if s.token != "" && h.Start.Delta != job.Resume.Delta {
			return nil, errors.New("the token is of another stream; give the same snapshot, --since and --again as then")
		}
		if out, err = s.create(); err != nil {
			return nil, err
		}
		return stream.NewWriter(stream.Output(c.ctx, out)), nil
	}}
	begin, end := time.Now(), output.Status(func() string {
		p := job.Progress.Read()
		p.Doing = "sending"
		return describeProgress(p)
	})
	res, err := send.Send(c.ctx, job, sink)
	if out != nil && c.ctx.Err() == nil {
		err = cmp.Or(err, out.Close())
	}
	end()
	switch c.nameLost(res.Lost); {
	case err != nil && res.Records > 0:
		return fmt.Errorf("the stream is not complete: %w", c.explain(err))
	case err != nil:
		return err
	case output.IsTerminal(os.Stderr):
		c.warn("sent %s", describeResult(&res, time.Since(begin)))
	}
	return c.noteLacking(&job, len(res.Lost))
}

func (s *sending) create() (io.WriteCloser, error) {
	switch {
	case s.split > 0:
		return stream.Split(s.out, int64(s.split)), nil
	case s.out == "":
		return synced{os.Stdout}, nil
	}
	f, err := os.OpenFile(s.out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("%q exists; choose another name, or redirect the stream to write over it or to a tape", s.out)
	} else if err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(s.out))
	if err == nil {
		err = synced{dir}.Close()
	}
	return synced{f}, err
}

// synced is a file that is on disk once it is closed, unless it is a pipe or the like.
type synced struct{ *os.File }

func (f synced) Close() error {
	if err := f.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) {
		return errors.Join(err, f.File.Close())
	}
	return f.File.Close()
}

// lateSink is made only when there is a header.
type lateSink struct {
	delta.Sink
	open func(delta.Header) (delta.Sink, error)
}

func (s *lateSink) Begin(h delta.Header) (err error) {
	if s.Sink, err = s.open(h); err != nil {
		return err
	}
	return s.Sink.Begin(h)
}
