// Package routes chooses among the addresses of a server.
//
// A chunkserver has one primary address, which locations, tokens and the changelog carry. It announces its other
// addresses to the masters, and a peer looks them up when it needs them. So no location grows, and no mount can make a
// chunkserver connect to an address that the leader has not named.
//
// Each mount and each chunkserver owns one Table, which is the link.Router of its connections to chunkservers. Masters
// and chunkservers list their own addresses with Listening, and a master names the others by Nearest.
//
// Locks: Table.mu and that of the host's addresses are leaves. No callback runs under them.
package routes
