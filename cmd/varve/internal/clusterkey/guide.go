package clusterkey

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	askEvery = 250 * time.Millisecond
	// answerTime is how long peers may take to notice a file or a step, and to say so. Until then they are not called
	// missing, and no force leaves them behind.
	answerTime = 3 * time.Second
)

// guide is one run of 'varve key change'.
type guide struct {
	c             *cobra.Command
	settings      *conf.File
	keys          *auth.Keyring
	leaked, force bool
	until         wire.KeyStep

	target  auth.PublicKey // the pin of the new key
	step    wire.KeyStep   // that was announced
	stepAt  time.Time
	waiting []string // what was last printed of those who are missing
	refusal string   // and of the masters' reasons
}

func (g *guide) setUntil(text string) error {
	g.until = wire.KeyStep(strings.ToLower(strings.TrimSpace(text)))
	if g.until != wire.KeyInstall && g.until != wire.KeyUse {
		return errors.New("it is install or use")
	}
	return nil
}

func (g *guide) files() keyFiles { return keyFiles(g.settings.Cluster.KeyFile) }

func (g *guide) say(format string, args ...any) { fmt.Fprintf(g.c.OutOrStdout(), format+"\n", args...) }

// run goes through the steps, with whichever master leads.
func (g *guide) run() (err error) {
	if g.keys, err = settings.ToolKeys(g.settings.Cluster.KeyFile); err != nil {
		return err
	}
	for reached := false; ; {
		cl, err := admin.DialWith(g.c.Context(), g.settings.Cluster.Masters, g.keys)
		if err == nil {
			reached = true
			err = g.follow(cl)
			cl.Close()
		}
		passing := []status.Code{status.Closed, status.Timeout, status.NotLeader}
		if !reached || !slices.Contains(passing, status.CodeOf(err)) {
			return settings.Unreachable(err)
		}
		g.wait("no master leads; waiting for one")
		if err := g.pause(); err != nil {
			return err
		}
	}
}

// pause waits a moment, and reads this host's keys again.
func (g *guide) pause() error {
	select {
	case <-g.c.Context().Done():
		return g.c.Context().Err()
	case <-time.After(askEvery):
		keyfile.Reload(g.keys)
		return nil
	}
}

// wait prints what is waited for, as far as that is news.
func (g *guide) wait(lines ...string) {
	for _, line := range lines {
		if !slices.Contains(g.waiting, line) {
			g.say("  %s", line)
		}
	}
	g.waiting = lines
}

// follow goes through the steps with one master.
func (g *guide) follow(cl *admin.Client) error {
	for {
		now, err := look(g.c, cl)
		done := false
		switch {
		case err != nil:
		case now.Step != wire.KeySettled:
			done, err = g.advance(cl, now)
		case g.step == "":
			err = g.begin(cl, now)
		case now.Pin != g.target:
			return errors.New("the change was abandoned")
		default:
			g.say("The cluster key is %s now. Keep a copy of %s with your backups.", now.Pin.Fingerprint(), g.files())
			done = true
		}
		if done || err != nil && status.CodeOf(err) != status.Busy {
			return err
		}
		if err := g.pause(); err != nil {
			return err
		}
	}
}

// begin makes the new key and has the first step logged.
func (g *guide) begin(cl *admin.Client, now *wire.KeyStatus) error {
	if _, err := g.files().settle(now.Pin); err != nil {
		return err
	}
	pin, made, err := g.files().prepare(append(now.Retired, now.Pin))
	if err != nil {
		return err
	}
	_, err = cl.Key(g.c.Context(), wire.KeyArgs{Step: wire.KeyInstall, New: pin, Leaked: g.leaked, Force: g.force})
	switch code := status.CodeOf(err); {
	case err == nil && made:
		g.say("Made the new key in %s.", g.files().second())
	case err == nil:
		g.say("The new key is the one that was in %s already.", g.files().second())
	case made && (code == status.Unsupported || code == status.Busy):
		return cmp.Or(g.files().discard(pin), err)
	}
	return err
}

// advance says what the step waits for, or has the next one logged. done: the run is over.
func (g *guide) advance(cl *admin.Client, now *wire.KeyStatus) (done bool, err error) {
	args := wire.KeyArgs{Step: now.Step, New: now.New, Leaked: g.leaked}
	if g.leaked && !now.Leaked {
		_, err := cl.Key(g.c.Context(), args)
		return false, err
	}
	if err := g.announce(now); err != nil {
		return false, err
	}
	if g.keys.Now().Find(now.New) == nil {
		g.wait("this host lacks the new key: copy it to " + g.files().second())
		return false, nil
	}
	answered := time.Since(g.stepAt) > answerTime
	blocked := slices.ContainsFunc(now.Peers, func(p wire.KeyPeer) bool { return blocks(now.Step, p.Needs) })
	if answered || !blocked {
		g.wait(progress(now)...)
	}
	if blocked && (!g.force || !answered || now.Step == wire.KeyRemove) {
		return false, nil
	}
	if g.until != "" && number(now.Step) >= number(g.until) {
		g.say("Stopped at the step %s; 'varve key change' goes on.", now.Step)
		return true, nil
	}
	args.Step, args.Force = steps[number(now.Step)], g.force && answered
	_, err = cl.Key(g.c.Context(), args)
	if status.CodeOf(err) == status.Busy && answered {
		g.refused(err)
	}
	return false, err
}

// refused prints why the masters do not take a step, once.
func (g *guide) refused(err error) {
	if text := status.DetailOf(err); text != g.refusal {
		g.refusal = text
		g.say("  waiting: %s", output.Printable(text))
	}
}

// announce prints a step that has begun, and does this host's part of the last one.
func (g *guide) announce(now *wire.KeyStatus) error {
	if now.Step == g.step {
		return nil
	}
	g.step, g.target, g.stepAt, g.waiting = now.Step, now.New, time.Now(), nil
	g.say("%s", instructions(now, g.files()))
	if now.Step != wire.KeyRemove {
		return nil
	}
	moved, err := g.files().settle(now.New)
	if moved && err == nil {
		g.say("  done on this host")
	}
	return err
}
