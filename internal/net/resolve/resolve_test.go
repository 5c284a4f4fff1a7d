package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastAddressesOutliveNameServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes, ip := 5*time.Second, "192.0.2.1"
		ask := func(string) ([]string, error) {
			if time.Sleep(takes); ip == "" {
				return nil, errors.New("timeout")
			}
			return []string{ip}, nil
		}
		names := newTable(ask)
		expect := func(want string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			began := time.Now()
			ips, err := names.host(ctx, "master")
			if got := fmt.Sprint(ips, err != nil, time.Since(began)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		expect("[] true 3s")
		expect("[192.0.2.1] false 2s") // of the same lookup
		takes, ip = time.Millisecond, "192.0.2.2"
		expect("[192.0.2.2] false 1ms")
		takes, ip = 10*time.Second, ""
		expect("[192.0.2.2] false 50ms")
		expect("[192.0.2.2] false 0s")
		time.Sleep(time.Minute)

		known := names.list([]string{"master:9421", "192.0.2.9:9421"})
		names = newTable(ask)
		names.learn(known)
		expect("[192.0.2.2] false 50ms")
		time.Sleep(time.Minute)
	})
}

func TestHedge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, seconds := range map[string][]time.Duration{ // negative: until it fails
			"1 <nil> 1s 0": {1, 1}, "1 <nil> 3s 1": {9, 1}, "1 <nil> 2s 0": {-1, 1}, "3 <nil> 3s 1": {3, 5}, "0 -1 9s 0": {-9, -1},
		} {
			began, discarded := time.Now(), make(chan int, 2)
			won, err := Hedge(t.Context(), seconds, 2*time.Second, func(_ context.Context, s time.Duration) (int, error) {
				if time.Sleep(s.Abs() * time.Second); s < 0 {
					return 0, fmt.Errorf("%d", s)
				}
				return int(s), nil
			}, func(s int) { discarded <- s })
			took := time.Since(began)
			time.Sleep(time.Minute)
			if got := fmt.Sprint(won, err, took, len(discarded)); got != want {
				t.Errorf("%d: got %s, want %s", seconds, got, want)
			}
		}
	})
}

func TestSilentFirstResolver(t *testing.T) {
	silent := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, net.ErrClosed
	}}
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	const name = "master.test."
	go func() {
		for b := make([]byte, 512); ; {
			_, from, err := server.ReadFrom(b)
			if err != nil {
				return
			}
			reply := b[:12+len(name)+1+4] // the header and the question
			copy(reply[2:], "\x85\x80\x00\x01\x00\x00\x00\x00\x00\x00")
			if typeA := reply[len(reply)-3] == 1; typeA {
				reply[7] = 1
				reply = append(reply, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 7)
			}
			_, _ = server.WriteTo(reply, from)
		}
	}()
	if ips, err := ask(name, []*net.Resolver{silent, resolverAt(server.LocalAddr().String())}); fmt.Sprint(ips) != "[127.0.0.7]" {
		t.Error(ips, err)
	}
}
