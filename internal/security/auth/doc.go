// Package auth has the types of authentication: the keys by which processes prove themselves, the rule of a credential,
// and the file that a client is given. All layers above it use them. It opens no files. Its only state is a Keyring,
// whose lock is a leaf.
package auth
