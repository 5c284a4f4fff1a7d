package events

import (
	"net"
	"slices"
	"strings"
	"unicode"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Select answers wire.AskEvents. Any goroutine may call it.
func Select(log state.EventLog, args *wire.EventsArgs) (*wire.EventList, error) {
	kinds, err := parseKinds(args.Kind, log)
	if err != nil {
		return nil, err
	}
	if args.Count < 0 {
		return nil, status.Errorf(status.Invalid, "a count of %d; give 0 for all events", args.Count)
	}
	out, subject := &wire.EventList{Events: []wire.Event{}, Last: log.Last()}, strings.TrimSpace(args.Subject)
	for _, e := range log {
		kind := wire.EventKind(e.Kind)
		if e.Seq > args.After && e.Time >= args.Since && about(&e, subject) &&
			(len(kinds) == 0 || slices.Contains(kinds, e.Kind) || slices.Contains(kinds, kind.Topic())) {
			out.Events = append(out.Events, wire.Event{
				Seq: e.Seq, Time: e.Time, Kind: kind, Subject: e.Subject, Host: e.Host, ID: e.ID,
				Text: e.Text, By: e.By, Omitted: e.Omitted,
			})
		}
	}
	if args.Count > 0 {
		out.Earlier = max(0, len(out.Events)-args.Count)
		out.Events = out.Events[out.Earlier:]
	}
	return out, nil
}

// about reports whether e is about a subject, or a part of it: a disk of a chunkserver, a chunkserver of a host.
func about(e *state.Event, subject string) bool {
	return subject == "" || e.ID == subject || e.Subject == subject || strings.HasPrefix(e.Subject, subject+":") ||
		at(e, subject)
}

// at reports whether e is about a chunkserver or disk at a place that is written as in other commands:
// HOST[:PORT][/DIR]. HOST is the address, or the name with or without its domain.
func at(e *state.Event, place string) bool {
	addr, path := splitSubject(e)
	ip, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	host, dir, _ := strings.Cut(place, "/")
	host = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(host), ":"), ":"+port)
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	named := e.Host != "" && strings.HasPrefix(e.Host+".", host+".")
	return (named || host == ip) && (dir == "" || strings.TrimSuffix(dir, "/") == path)
}

// parseKinds reads a list of kinds and topics. It knows those of this version, and those that a later one has logged.
func parseKinds(text string, log state.EventLog) ([]string, error) {
	names := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	for _, name := range names {
		is := func(k wire.EventKind) bool { return string(k) == name || k.Topic() == name }
		if !slices.ContainsFunc(wire.EventKinds(), is) &&
			!slices.ContainsFunc(log, func(e state.Event) bool { return is(wire.EventKind(e.Kind)) }) {
			var known []string
			for _, k := range wire.EventKinds() {
				known = append(known, string(k))
			}
			return nil, status.Errorf(status.Invalid, "there are no events of the kind %q; give one of these, or its "+
				"first word: %s", name, strings.Join(known, ", "))
		}
	}
	return names, nil
}
