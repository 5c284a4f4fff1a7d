package link

import (
	"net"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Encryption says which connections to chunkservers are encrypted.
type Encryption uint8

// The levels, in rising order.
const (
	EncryptNone   Encryption = iota
	EncryptRemote            // those whose ends have different addresses
	EncryptAll               // also those within one host
)

// withTLS are the features of a peer that makes a TLS handshake.
const withTLS = wire.Negotiation | wire.TLS

// wantsEncrypted reports whether this side wants a connection encrypted whose called side has the given role.
func (c *Config) wantsEncrypted(called wire.Role, nc net.Conn) bool {
	return called != wire.RoleChunkd || c.Encrypt == EncryptAll || c.Encrypt == EncryptRemote && !withinHost(nc)
}

func withinHost(nc net.Conn) bool {
	here, isTCP := nc.LocalAddr().(*net.TCPAddr)
	there, _ := nc.RemoteAddr().(*net.TCPAddr)
	return !isTCP || there != nil && here.IP.Equal(there.IP)
}

func (c *Config) tlsOnly() bool { return c.TLSOnly != nil && c.TLSOnly() }

// errNoTLS has a code that all releases know, and do not answer with attempts in close succession.
func errNoTLS(peer wire.Role, which string) error {
	return status.Errorf(status.BadVersion,
		"the cluster requires TLS ('varve tls'), which the %v (%s) does not know", peer, which)
}
