package link

import (
	"crypto/aes"
	"crypto/cipher"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// processorTime returns what the process has used: both ends of a connection, with the kernel's part.
func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// reportCost reports the processor time since begin: for a GB if an operation moves so many bytes, else for one.
func reportCost(b *testing.B, begin time.Duration, bytes int) {
	each := (processorTime(b) - begin).Seconds() / float64(b.N)
	if bytes == 0 {
		b.ReportMetric(each*1e6, "cpu-us/op")
		return
	}
	b.SetBytes(int64(bytes))
	b.ReportMetric(each*1e9/float64(bytes), "cpu-s/GB")
}

// BenchmarkTLS compares plain and encrypted connections over loopback.
func BenchmarkTLS(b *testing.B) {
	s := listen(b, HandlerFunc(func(_ *Conn, r *Request) { r.Reply(nil, nil, nil); r.Free() }))
	for _, load := range []struct {
		name            string
		bytes, inFlight int
	}{{"RoundTrip", 0, 1}, {"Pipelined", 0, 64}, {"Frames1M", 1 << 20, 8}} {
		for _, level := range []Encryption{EncryptNone, EncryptAll} {
			name := load.name + "/plain"
			if level == EncryptAll {
				name = load.name + "/tls"
			}
			b.Run(name, func(b *testing.B) {
				cfg := clientConfig()
				cfg.Encrypt = level
				c, data := dialWith(b, s.Addr().String(), cfg, nil), pattern(load.bytes, 0)
				var wg sync.WaitGroup
				slots := make(chan struct{}, load.inFlight)
				done := func(r *Reply) {
					if r.Err != nil {
						b.Error(r.Err)
					}
					r.Free()
					<-slots
					wg.Done()
				}
				begin := processorTime(b)
				for b.Loop() {
					slots <- struct{}{}
					wg.Add(1)
					c.Start(&wire.Write{}, data, done)
				}
				wg.Wait()
				reportCost(b, begin, load.bytes)
			})
		}
	}
}

// BenchmarkTLSCipher seals and opens a record with AES-128-GCM: the least that TLS can add.
func BenchmarkTLSCipher(b *testing.B) {
	block, err := aes.NewCipher(testKey[:16])
	if err != nil {
		b.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		b.Fatal(err)
	}
	nonce, record := make([]byte, gcm.NonceSize()), make([]byte, recordPayload, recordPayload+recordOverhead)
	begin := processorTime(b)
	for b.Loop() {
		if _, err := gcm.Open(record[:0], nonce, gcm.Seal(record[:0], nonce, record, nil), nil); err != nil {
			b.Fatal(err)
		}
	}
	reportCost(b, begin, recordPayload)
}

// BenchmarkTLSHandshake makes connections with the old handshake and with TLS.
func BenchmarkTLSHandshake(b *testing.B) {
	s := listen(b, echo)
	for name, omit := range map[string]wire.Features{"old": wire.TLS, "tls": 0} {
		b.Run(name, func(b *testing.B) {
			cfg := encryptedConfig()
			cfg.Omit = omit
			begin := processorTime(b)
			for b.Loop() {
				c, err := Dial(bg, "tcp", s.Addr().String(), cfg, nil)
				if err != nil {
					b.Fatal(err)
				}
				c.Close()
			}
			reportCost(b, begin, 0)
		})
	}
}
