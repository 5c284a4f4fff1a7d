package wire

import "fmt"

// What an operator asks about credentials.
const (
	AskCredentials      = "credentials"      // no arguments; CredentialList
	AskAddCredential    = "addcredential"    // CredentialArgs with Key and Path; CredentialReply
	AskChangeCredential = "changecredential" // CredentialArgs; CredentialReply
	AskRevokeCredential = "revokecredential" // CredentialArgs with only the name; CredentialReply, as it was
	AskRotateCredential = "rotatecredential" // RotateArgs; CredentialReply

	// AskAddMirrorCredential is AskAddCredential with Mirror, which an earlier master would overlook.
	AskAddMirrorCredential = "addmirrorcredential"
	// These are AskAddCredential and AskChangeCredential with limits, for the same reason.
	AskAddLimitedCredential = "addlimitedcredential"
	AskLimitCredential      = "limitcredential"
)

// CredentialArgs names a credential, and those parts of its rule that are to be set. What is nil stays as it is.
type CredentialArgs struct {
	Name        string    `json:"name"`
	Key         string    `json:"key,omitempty"` // the public key of a new one
	Path        *string   `json:"path,omitempty"`
	ReadOnly    *bool     `json:"read_only,omitempty"`
	Admin       *bool     `json:"admin,omitempty"`
	EncryptData *bool     `json:"encrypt_data,omitempty"`
	Mapping     *Mapping  `json:"mapping,omitempty"`
	From        *[]string `json:"from,omitempty"`     // networks; empty: anywhere
	Lifetime    *int64    `json:"lifetime,omitempty"` // nanoseconds from now, by the leader's clock; 0: for ever
	Clock       int64     `json:"clock,omitempty"`    // the tool's time; it counts only after a jump of the leader's
	Mirror      bool      `json:"mirror,omitempty"`   // a new one is that of a mirror

	OldSnaps bool `json:"old_snapshots,omitempty"` // it also sees the snapshots from before it had its directory

	// What all its mounts together may use in a second; 0: no limit.
	ReadLimit  *uint64 `json:"read_limit,omitempty"` // bytes
	WriteLimit *uint64 `json:"write_limit,omitempty"`
	OpsLimit   *uint64 `json:"ops_limit,omitempty"`
}

// Mapping says whom the users of a mount count as.
type Mapping struct {
	Who string `json:"who,omitempty"` // MapRoot or MapAll; "": nobody is mapped
	Uid uint32 `json:"uid"`
	Gid uint32 `json:"gid"`
}

// Values of Mapping.Who.
const (
	MapRoot = "root"
	MapAll  = "all"
)

// RotateArgs gives a credential a new key beside the one that it has. Without Key it retires the older of the two.
// Force does that while mounts use the older one; with Key it replaces the newer of two.
type RotateArgs struct {
	Name  string `json:"name"`
	Key   string `json:"key,omitempty"`
	Force bool   `json:"force,omitempty"`
}

// CredentialInfo is a credential with its rule.
type CredentialInfo struct {
	Name        string   `json:"name"`
	Key         string   `json:"key"`               // the public one
	OldKey      string   `json:"old_key,omitempty"` // accepted, too, until the rotation is finished
	Added       int64    `json:"added"`
	Path        string   `json:"path"` // of its root now; "": that has been removed
	ReadOnly    bool     `json:"read_only"`
	Admin       bool     `json:"admin"`
	Mirror      bool     `json:"mirror,omitempty"`
	EncryptData bool     `json:"encrypt_data"`
	Mapping     *Mapping `json:"mapping,omitempty"`
	From        []string `json:"from,omitempty"`
	Expires     int64    `json:"expires,omitempty"`
	Expired     bool     `json:"expired,omitempty"`
	Expiring    bool     `json:"expiring,omitempty"`       // it expires within a week
	Mounts      int      `json:"mounts"`                   // its sessions
	OldKeyUsers []string `json:"old_key_mounts,omitempty"` // HOST:MOUNTPOINT of those that have not shown Key

	Limits *RateLimits `json:"limits,omitempty"`

	// Unwritten is set in the answer to an order. It has HOST:MOUNTPOINT of the mounts that may have lost changes by
	// it: they were locked out at once, or have not written out in time.
	Unwritten []string `json:"unwritten_mounts,omitempty"`
}

// Rights are the words for what the credential allows in its directory.
func (i *CredentialInfo) Rights() []string {
	if i.Mirror {
		return []string{"mirror"}
	}
	words := []string{"rw"}
	if i.ReadOnly {
		words[0] = "ro"
	}
	if m := i.Mapping; m != nil {
		words = append(words, fmt.Sprintf("map-%s %d:%d", m.Who, m.Uid, m.Gid))
	}
	if i.Admin {
		words = append(words, "admin")
	}
	if i.EncryptData {
		words = append(words, "encrypt-data")
	}
	return words
}

// CredentialReply is a credential, and what else its file needs.
type CredentialReply struct {
	Credential CredentialInfo `json:"credential"`
	Cluster    string         `json:"cluster"`
	Masters    []string       `json:"masters"` // as in WhoReply
	Pin        string         `json:"pin"`     // the servers' public key
}

// CredentialList has credentials by name, and who was locked out, the latest first.
type CredentialList struct {
	Credentials []CredentialInfo `json:"credentials"`
	Revoked     []RevokedKey     `json:"revoked,omitempty"`
	Refusals    []Refusal        `json:"refusals,omitempty"`       // since this master leads
	Enrolled    int              `json:"exports_mounts,omitempty"` // sessions under the exports
}

// RevokedKey is a key that is accepted no longer.
type RevokedKey struct {
	Name    string `json:"name"`
	Key     string `json:"key"`
	Time    int64  `json:"time"`
	Rotated bool   `json:"rotated,omitempty"` // the credential went on with another key
}

// ByExports is in the place of a credential's name for mounts that have none.
const ByExports = "(exports)"

// Refusal counts the mounts that were refused for one reason from one address.
type Refusal struct {
	Name   string `json:"name,omitempty"` // of the credential; "": the key is unknown; or ByExports
	IP     string `json:"ip"`
	Reason string `json:"reason"` // what is said of the credential; with ByExports a whole sentence
	Count  uint64 `json:"count"`
	Time   int64  `json:"time"` // of the last one
}
