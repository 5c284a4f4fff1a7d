// Package volume has what controller and nodes agree on: names, parameters, and how a node comes by a volume's
// credential. It has no state.
//
// The private key of a volume is derived from a secret, which a StorageClass names, and a random salt in the
// PersistentVolume. So neither those who may list volumes nor a node that has the secret can open another's volume.
// PersistentVolumes cannot be edited: all later versions must derive the same key.
package volume

import (
	"cmp"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/status"
)

var plainName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,51}$`)

// ID turns any name into one that will do for a file, a snapshot and a credential. Those that Kubernetes makes stay as
// they are, and so does an ID.
func ID(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return fmt.Sprintf("%.20x", sha256.Sum256([]byte(name)))
}

// Secrets are the entries of a Secret of Kubernetes.
type Secrets map[string]string

const minSecret = 32

// Key derives the private key of a volume.
func (s Secrets) Key(salt string) (auth.PrivateKey, error) {
	secret := strings.TrimSpace(s["secret"])
	if len(secret) < minSecret {
		return auth.PrivateKey{}, status.Errorf(status.Invalid, "the StorageClass must name a Secret, for the provisioner and "+
			"for node-stage, whose entry 'secret' has at least %d random characters; see docs/operating/kubernetes.md", minSecret)
	}
	seed, err := hkdf.Key(sha256.New, []byte(secret), []byte(salt), "varve csi volume key", 32)
	if err != nil {
		return auth.PrivateKey{}, err
	}
	return auth.KeyFromSeed([32]byte(seed)), nil
}

// Access is the public part of a volume's credential.
type Access struct{ Credential, Cluster, Pin, Salt string }

// Attributes are those of the PersistentVolume.
func (a Access) Attributes(p Parameters) map[string]string {
	all := map[string]string{"credentialName": a.Credential, "cluster": a.Cluster, "pin": a.Pin, "salt": a.Salt}
	if p.Memory != 0 {
		all["memory"] = fmt.Sprint(p.Memory)
	}
	return all
}

// Credential is the credential of a PersistentVolume. The Secret of a static one has all of it.
func (s Secrets) Credential(attributes map[string]string, masters []string) (f *auth.File, err error) {
	if attributes["salt"] == "" {
		if f, err = credential.Parse(s["credential"]); err != nil {
			return nil, status.Errorf(status.Invalid, "the nodeStageSecretRef of a static volume must name a Secret whose entry "+
				"'credential' is a file of 'varve client add': %v", err)
		}
		return f, nil
	}
	f = &auth.File{Name: attributes["credentialName"], Cluster: attributes["cluster"], Masters: masters}
	if f.Pin, err = auth.ParsePublicKey(cmp.Or(strings.TrimSpace(s["pin"]), attributes["pin"])); err != nil {
		return nil, fmt.Errorf("the pin is not as 'varve key' shows it: %w", err)
	}
	f.Key, err = s.Key(attributes["salt"])
	return f, err
}
