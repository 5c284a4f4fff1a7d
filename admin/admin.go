// Package admin has every question and order that an operator has for a
// cluster, as Go functions. The command line and the web page are made of them.
// A Client calls the masters' client port over link and owns only its connection; a
// Target that was found by its path asks the mount on which the path lies.
package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	dialTimeout   = 3 * time.Second       // of the connection to one master
	leaderWait    = 3 * time.Second       // for one of several masters to lead
	leaderAgain   = 50 * time.Millisecond // between two rounds through the masters
	fixedWait     = time.Second           // for the own address of a master known by a virtual one
	maxCandidates = 16
)

// Client asks the leading master.
type Client struct {
	// Waiting, if it is set, is called when a question is asked, and what it returns when
	// the answer is there: for somebody who is told that it takes long.
	Waiting func() (answered func())

	conn *link.Conn
	keys *auth.Keyring
	addr string
	who  wire.WhoReply // what the master said of itself and the others
}

// Dial connects to the master that leads. The masters given name the others, so
// that one address is enough. When none leads within a few seconds, it is one
// that answers: it can tell the status, and nothing else.
func Dial(ctx context.Context, masters []string, key []byte) (*Client, error) {
	return DialWith(ctx, masters, auth.NewKeyring(key))
}

// DialWith is Dial with all keys of a host, of which there are two while the cluster key is being changed.
func DialWith(ctx context.Context, masters []string, keys *auth.Keyring) (*Client, error) {
	if len(masters) == 0 {
		return nil, status.Errorf(status.Invalid, "no master is configured")
	}
	masters = slices.Clone(masters)
	for deadline := time.Now().Add(leaderWait); ; {
		c, leads, err := dialRound(ctx, &masters, keys)
		if leads || c == nil || time.Now().After(deadline) {
			return c, err
		}
		select {
		case <-ctx.Done():
			return c, nil
		case <-time.After(leaderAgain):
		}
		c.Close()
	}
}

func dialOne(ctx context.Context, addr string, keys *auth.Keyring) (*Client, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := link.Dial(ctx, "tcp", addr, link.Config{
		Keys: keys, Role: wire.RoleAdmin, Want: wire.RoleMaster, Client: "varve admin",
	}, nil)
	if err != nil {
		return nil, fmt.Errorf("master %s: %w", addr, err)
	}
	c := &Client{conn: conn, addr: addr, keys: keys}
	if err := conn.Call(ctx, &wire.Who{}, nil, &c.who); err != nil {
		conn.Close()
		return nil, fmt.Errorf("master %s: %w", addr, err)
	}
	return c, nil
}

// Addr is the master that is asked.
func (c *Client) Addr() string { return c.addr }

// Close ends the connection.
func (c *Client) Close() { c.conn.Close() }

// put takes a question to whoever answers it, and returns the answer; both are JSON.
type put func(ctx context.Context, what string, args []byte) (answer []byte, err error)

func (c *Client) put(ctx context.Context, what string, args []byte) ([]byte, error) {
	if c.Waiting != nil {
		defer c.Waiting()()
	}
	var reply wire.AdminReply
	err := c.conn.Call(ctx, &wire.Admin{What: what, Args: args, By: caller()}, nil, &reply)
	return reply.JSON, err
}

// ask puts one question and decodes its answer.
func ask[Answer any](ctx context.Context, put put, what string, args any) (*Answer, error) {
	var text []byte
	if args != nil {
		var err error
		if text, err = json.Marshal(args); err != nil {
			return nil, err
		}
	}
	reply, err := put(ctx, what, text)
	if err != nil {
		return nil, err
	}
	if reply, err = wire.UnpackJSON(reply); err != nil {
		return nil, fmt.Errorf("the answer to %q: %w", what, err)
	}
	answer := new(Answer)
	if err := json.Unmarshal(reply, answer); err != nil {
		return nil, fmt.Errorf("the answer to %q: %w", what, err)
	}
	return answer, nil
}

// Status is the whole cluster at a glance.
func (c *Client) Status(ctx context.Context) (*wire.Status, error) {
	return ask[wire.Status](ctx, c.put, wire.AskStatus, wire.StatusArgs{Packed: true})
}

// Path finds the inode of an absolute path in the file system.
func (c *Client) Path(ctx context.Context, path string) (inode.Ino, error) {
	r, err := ask[wire.InoArgs](ctx, c.put, wire.AskPath, wire.PathArgs{Path: path})
	if err != nil {
		return 0, err
	}
	return inode.Ino(r.Ino), nil
}

// FileInfo tells where a file's chunks are.
func (c *Client) FileInfo(ctx context.Context, ino inode.Ino) (*wire.FileInfo, error) {
	return c.Target(ino).FileInfo(ctx)
}

// DirInfo gives the counters of everything below a directory.
func (c *Client) DirInfo(ctx context.Context, ino inode.Ino) (*wire.DirInfo, error) {
	return c.Target(ino).DirInfo(ctx)
}

// CheckFile counts a file's chunks by their valid copies.
func (c *Client) CheckFile(ctx context.Context, ino inode.Ino) (*wire.CheckFile, error) {
	return c.Target(ino).CheckFile(ctx)
}

// GetGoal asks for the goal of an inode or, recursive, counts goals below it.
func (c *Client) GetGoal(ctx context.Context, ino inode.Ino, recursive bool) (*wire.GoalReply, error) {
	return c.Target(ino).GetGoal(ctx, recursive)
}

// SetGoal sets the goal (1..9 copies) of an inode or of everything below it.
func (c *Client) SetGoal(ctx context.Context, ino inode.Ino, goal uint8, recursive bool) (*wire.GoalReply, error) {
	return c.Target(ino).SetGoal(ctx, goal, recursive, nil)
}

// ForgetServer removes a chunkserver (its identity or address) that is not
// connected and will not come back; force: also with the only copies of chunks.
func (c *Client) ForgetServer(ctx context.Context, server string, force bool) (*wire.ForgetReply, error) {
	server, err := c.serverAt(ctx, server)
	if err != nil {
		return nil, err
	}
	return ask[wire.ForgetReply](ctx, c.put, wire.AskForget, wire.ForgetArgs{Server: server, Force: force})
}

// MaintainServer begins or ends the maintenance of a chunkserver (its identity or address): while it is away nobody copies what it has, as
// long as there is another copy. It ends by itself after a time, unless that is 0.
func (c *Client) MaintainServer(ctx context.Context, server string, on bool, after time.Duration) (*wire.ForgetReply, error) {
	server, err := c.serverAt(ctx, server)
	if err != nil {
		return nil, err
	}
	return ask[wire.ForgetReply](ctx, c.put, wire.AskMaintain, wire.MaintainArgs{Server: server, On: on, Seconds: after.Seconds()})
}

// EndSession ends the session of a mount that is not connected and will not come back: nobody waits for it any longer.
func (c *Client) EndSession(ctx context.Context, session string) error {
	_, err := ask[wire.SessionArgs](ctx, c.put, wire.AskEndSession, wire.SessionArgs{Session: session})
	return err
}

// Evict ends the session of a mount even if it is connected. The mount loses its locks and what it has not written out,
// and opens a new session.
func (c *Client) Evict(ctx context.Context, session string) error {
	_, err := ask[wire.SessionArgs](ctx, c.put, wire.AskEndSession, wire.SessionArgs{Session: session, Force: true})
	return err
}

// CutOff lists parts of files that read as zeros since a truncation, and where to go on; 0: that was the end.
func (c *Client) CutOff(ctx context.Context, from uint32) (parts []wire.CutOff, next uint32, err error) {
	r, err := ask[wire.CutOffReply](ctx, c.put, wire.AskCutOff, wire.CutOffArgs{From: from})
	if err != nil {
		return nil, 0, err
	}
	return r.Parts, r.Next, nil
}

// SaveImage makes the master write an image of its tree now.
func (c *Client) SaveImage(ctx context.Context) (*wire.SaveReply, error) {
	return ask[wire.SaveReply](ctx, c.put, wire.AskSnapshot, nil)
}

// Handover makes the leading master hand over to another one: id, or 0 for the
// best standby. It returns when the other one leads and serves. key may be nil: that of c.
func (c *Client) Handover(ctx context.Context, id uint64, key []byte) (*wire.HandoverReply, time.Duration, error) {
	keys := c.keys
	if key != nil {
		keys = auth.NewKeyring(key)
	}
	c, done := c.fixed(ctx, keys)
	defer done()
	begun := time.Now()
	r, err := ask[wire.HandoverReply](ctx, c.put, wire.AskHandover, wire.VoterArgs{ID: id})
	if err != nil {
		return nil, 0, err
	}
	for {
		next, err := dialOne(ctx, r.Addr, keys)
		if err == nil {
			next.Close()
			if next.who.Leads && next.who.Epoch > r.Epoch {
				return r, time.Since(begun), nil
			}
		}
		select {
		case <-ctx.Done():
			return r, 0, fmt.Errorf("master %s does not lead yet; one that has just started must catch up first, "+
				"so see 'varve status' and try again: %w", r.Addr, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// fixed is a client of the same master by an address that stays with it, if it can
// be had: a virtual one moves in the middle of a handover, and the answer is lost.
func (c *Client) fixed(ctx context.Context, keys *auth.Keyring) (own *Client, done func()) {
	if !slices.Contains(c.who.Masters, c.addr) {
		ctx, cancel := context.WithTimeout(ctx, fixedWait)
		defer cancel()
		for _, addr := range c.who.Masters {
			own, err := dialOne(ctx, addr, keys)
			if err != nil {
				continue
			}
			if own.who.Leads && own.who.Epoch == c.who.Epoch {
				return own, own.Close
			}
			own.Close()
		}
	}
	return c, func() {}
}

// AddVoter makes a master or metalogger that runs at addr (its port for other
// voters) a member of the quorum. It votes when it has the changelog.
func (c *Client) AddVoter(ctx context.Context, id uint64, addr string) error {
	_, err := ask[wire.VoterArgs](ctx, c.put, wire.AskAddVoter, wire.VoterArgs{ID: id, Addr: addr})
	return err
}

// RemoveVoter takes a master or metalogger out of the quorum.
func (c *Client) RemoveVoter(ctx context.Context, id uint64) error {
	_, err := ask[wire.VoterArgs](ctx, c.put, wire.AskDropVoter, wire.VoterArgs{ID: id})
	return err
}
