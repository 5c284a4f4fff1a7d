package mfscli

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// runOrder carries out one -C and prints what MooseFS prints. Unlike there, it is an error when it has not worked.
func runOrder(ctx context.Context, out io.Writer, from source, order string) error {
	parts := strings.Split(order, "/")
	var err error
	var done, what string
	switch {
	case parts[0] == "RS" && len(parts) == 2:
		what = "Session " + parts[1]
		if _, e := strconv.ParseUint(parts[1], 10, 64); e != nil {
			return fmt.Errorf("-C%s: %q is no session", order, parts[1])
		}
		done, err = "has been removed", from.EndSession(ctx, parts[1])
	case len(parts) == 3 && (parts[0] == "RC" || parts[0] == "M0" || parts[0] == "M1"):
		what = "Chunkserver " + parts[1] + "/" + parts[2]
		addr := net.JoinHostPort(parts[1], parts[2])
		switch parts[0] {
		case "RC":
			done = "has been removed"
			_, err = from.ForgetServer(ctx, addr, false)
		case "M1":
			done = "has been switched to maintenance mode"
			_, err = from.MaintainServer(ctx, addr, true, 0)
		case "M0":
			done = "has been switched to standard mode"
			_, err = from.MaintainServer(ctx, addr, false, 0)
		}
	case parts[0] == "BW":
		return fmt.Errorf("-C%s: Varve's chunkservers have no grace state", order)
	default:
		return fmt.Errorf("-C%s is not known; there are -CRC/IP/PORT, -CM1/IP/PORT, -CM0/IP/PORT and -CRS/SESSION", order)
	}
	if err == nil {
		fmt.Fprintln(out, what, done)
		return nil
	}
	switch code := status.CodeOf(err); {
	case code == status.NotKnown || code == status.NotFound:
		fmt.Fprintln(out, what, "hasn't been found")
	case code == status.Busy && (parts[0] == "RS" || isUp(ctx, from, net.JoinHostPort(parts[1], parts[len(parts)-1]))):
		fmt.Fprintln(out, what, "can't be removed because is still active")
	default:
		fmt.Fprintln(out, "Can't change", strings.ToLower(what[:1])+what[1:])
	}
	return fmt.Errorf("-C%s: %w", order, err)
}

// isUp reports whether a chunkserver is connected. One that is not may be busy for another reason.
func isUp(ctx context.Context, from source, addr string) bool {
	st, err := from.Status(ctx)
	return err == nil && slices.ContainsFunc(st.Servers, func(s wire.ServerStatus) bool { return s.Addr == addr && s.State == "up" })
}
