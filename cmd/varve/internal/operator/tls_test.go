package operator

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestPrintTLS(t *testing.T) {
	s := &wire.TLSStatus{
		Without:   []wire.PlainPeer{{Role: "chunkserver", Name: "a:9422", Version: "ff58a91"}},
		Absent:    []wire.PlainPeer{{Role: "mount", Name: "h:/mnt"}},
		PlainData: []string{"a:9422", "b:9422"},
	}
	const want = `TLS is not required: earlier versions get in with the cluster key

PEER         NAME    VERSION  NOT ENCRYPTED
chunkserver  a:9422  ff58a91  everything: it knows no TLS
mount        h:/mnt  -        not known: it is not connected
chunkserver  b:9422  -        chunk data, unless the other end asks for it
`
	var b strings.Builder
	if err := printTLS(&b, s); err != nil || b.String() != want {
		t.Errorf("%v\n%s", err, &b)
	}
	if got := tlsText(s); !strings.Contains(got, "earlier versions (1), chunk data of chunkservers without encrypt-data (2)") {
		t.Error(got)
	}
	if got := tlsText(&wire.TLSStatus{Required: true}); got != "required; all connections between hosts are encrypted" {
		t.Error(got)
	}
}
