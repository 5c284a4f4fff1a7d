package master

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// viewPatience is how long another master may take to answer a question that is forwarded to it.
const viewPatience = 3 * time.Second

// Ask puts a question of wire.Admin for a program of this process, and gives the leader's answer, whichever
// master this is. args and answer are JSON; the answer may be longer than one that goes to a tool.
func (m *Master) Ask(ctx context.Context, what string, args []byte) ([]byte, error) {
	type result struct {
		text []byte
		err  error
	}
	done := make(chan result, 1)
	q := &request{role: tools, m: &wire.Admin{What: what, Args: args}, start: time.Now()}
	q.local = func(answer wire.Message, err error) {
		r := result{err: err}
		if reply, ok := answer.(*wire.AdminReply); ok {
			r.text = reply.JSON
		}
		done <- r
	}
	if !m.in.post(q.enter) {
		return nil, status.Errorf(status.Closed, "the master stops")
	}
	select {
	case r := <-done:
		return r.text, r.err
	case <-m.loop.exit.stopped:
		return nil, status.Errorf(status.Closed, "the master has stopped")
	case <-ctx.Done():
		return nil, status.Errorf(status.Timeout, "the master does not answer %q", what)
	}
}

// askHistory answers wire.AskHistory, beside the loop.
func (l *loop) askHistory(q *request, text []byte) {
	var args wire.HistoryArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	h := l.history
	l.answerLater(q, func() (any, error) { return h.Chart(args) })
}

// answerLater answers with what f returns, which runs beside the loop, and so does the making of JSON: a long
// answer would hold up others. f has nothing of the loop's.
func (l *loop) answerLater(q *request, f func() (any, error)) {
	in := l.in
	l.exit.background.Go(func() {
		answer, err := f()
		var reply *wire.AdminReply
		if err == nil {
			reply, err = q.adminReply(answer)
		}
		in.post(func(l *loop) {
			if err != nil {
				l.refuse(q, err)
				return
			}
			l.reply(q, reply)
		})
	})
}

// own marks a question that another master passes on: whoever gets it leads, or refuses.
type own struct {
	Own bool `json:"own"`
}

// passOn has the leader answer a question.
func (l *loop) passOn(q *request, m *wire.Admin) {
	var mark own
	if err := decodeArgs(m.Args, &mark); err != nil {
		l.refuse(q, err)
		return
	}
	addr := l.leaderAddr()
	switch {
	case mark.Own:
		l.refuse(q, notLeading)
		return
	case addr == "" && m.What == wire.AskHistory: // what this master remembers is better than nothing
		l.askHistory(q, m.Args)
		return
	case addr == "":
		l.refuse(q, status.Errorf(status.NotLeader, "no master leads"))
		return
	}
	cfg := l.cfg
	l.answerLater(q, func() (any, error) {
		args, err := marked(m.Args)
		if err != nil {
			return nil, err
		}
		text, err := toLeader(addr, cfg, viewPatience, m.What, args)
		return json.RawMessage(text), err
	})
}

// marked is own beside the arguments that are there.
func marked(args []byte) ([]byte, error) {
	args = bytes.TrimSpace(args)
	switch {
	case len(args) == 0 || string(args) == "null":
		return json.Marshal(own{true})
	case args[0] != '{':
		return nil, status.Errorf(status.BadMessage, "arguments: they are no object")
	}
	all := map[string]json.RawMessage{}
	if err := json.Unmarshal(args, &all); err != nil {
		return nil, status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	all["own"] = json.RawMessage("true")
	return json.Marshal(all)
}

// toLeader puts a question to another master, in the way of a tool.
func toLeader(addr string, cfg Config, patience time.Duration, what string, args []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	conn, err := link.Dial(ctx, "tcp", addr, link.Config{
		Keys: cfg.Keys, Role: wire.RoleAdmin, Want: wire.RoleMaster, Client: "varve " + cfg.Version, Log: cfg.Log,
	}, nil)
	if err != nil {
		return nil, fmt.Errorf("the leading master: %w", err)
	}
	defer conn.Close()
	var reply wire.AdminReply
	if err := conn.Call(ctx, &wire.Admin{What: what, Args: args}, nil, &reply); err != nil {
		return nil, err
	}
	return reply.JSON, nil
}
