package link

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/varvefs/varve/status"
)

func firstKey(t testing.TB) (k trafficKey) {
	t.Helper()
	if err := k.begin(tls.TLS_AES_128_GCM_SHA256, make([]byte, 32)); err != nil {
		t.Fatal(err)
	}
	return k
}

// sealAll makes a record of each text, which ends with its content type and padding.
func sealAll(t testing.TB, texts ...string) (records [][]byte) {
	s := sealer{trafficKey: firstKey(t)}
	for _, text := range texts {
		records = append(records, s.record(nil, text[len(text)-1], [][]byte{[]byte(text)}, len(text)-1))
	}
	return records
}

func openerOf(t testing.TB, records ...[]byte) *opener {
	return &opener{trafficKey: firstKey(t), in: newReader(bytes.NewReader(slices.Concat(records...)))}
}

// TestOpenerRefuses: nothing comes out from the first wrong record on.
func TestOpenerRefuses(t *testing.T) {
	good := sealAll(t, "a\x17", "b\x17", "c\x17")
	between := func(texts ...string) [][]byte {
		return sealAll(t, slices.Concat([]string{"a\x17"}, texts, []string{"c\x17"})...)
	}
	for name, records := range map[string][][]byte{
		"repeated":           {good[0], good[0], good[1]},
		"left out":           {good[0], good[2]},
		"shorter than a tag": {good[0], {recordData, 3, 3, 0, 1, 0}, good[1]},
		"not encrypted":      {good[0], {recordAlert, 3, 3, 0, 2, 1, 0}, good[1]},
		"too long":           between(string(make([]byte, recordPayload+1)) + "\x17"),
		"only padding":       between("\x00\x00"),
		"alert":              between("\x02\x28\x15"),
		"asks for new keys":  between("\x18\x00\x00\x01\x01\x16"),
		"keeps the old key":  between(keyUpdate + "\x16"),
		"empty without end":  between(slices.Repeat([]string{"\x17"}, emptyMost+1)...),
	} {
		o := openerOf(t, records...)
		got, err := io.ReadAll(o)
		if more, _ := io.ReadAll(o); string(got) != "a" || len(more) > 0 || status.CodeOf(err) != status.BadMessage {
			t.Errorf("%s: %q and %q, %v", name, got, more, err)
		}
	}
}

// FuzzOpener: whatever arrives, only a beginning of what was sent comes out, and all of it only if nothing was changed.
func FuzzOpener(f *testing.F) {
	const text = "one\x00two"
	sent := slices.Concat(sealAll(f, "one\x00\x17\x00\x00", "\x17", "two\x17")...)
	f.Add(sent)
	for i := range sent {
		changed := slices.Clone(sent)
		changed[i] ^= 1
		f.Add(changed)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		for _, r := range []io.Reader{openerOf(t, stream), iotest.OneByteReader(openerOf(t, stream))} {
			got, _ := io.ReadAll(r)
			if !bytes.HasPrefix([]byte(text), got) || (string(got) == text) != bytes.HasPrefix(stream, sent) {
				t.Fatalf("%q", got)
			}
		}
	})
}

// TestStandardPeer: crypto/tls, with which released versions read, follows each change of the key and is understood.
func TestStandardPeer(t *testing.T) {
	here, there := net.Pipe()
	own, cfg, want := confinedConfig(), tlsConfig(), pattern(3*sealStep+5, 1)
	cfg.Certificates = []tls.Certificate{*own.certificate(nil)}
	peer, echoed := tls.Client(there, cfg.Clone()), make(chan error, 1)
	go func() {
		all := make([]byte, len(want))
		_, err := io.ReadFull(peer, all)
		if err == nil {
			_, err = peer.Write(all)
		}
		echoed <- errors.Join(err, there.Close())
	}()
	tun := &tunnel{below: records{Conn: here, in: newReader(here)}}
	if err := tun.handshake(false, cfg); err != nil {
		t.Fatal(err)
	}
	tun.out.limit = 1
	_, writeErr := tun.Write(want)
	got, readErr := io.ReadAll(tun)
	if err := errors.Join(writeErr, readErr, <-echoed); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes came back: %v", len(got), len(want), err)
	}
}
