package api

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// GossipKeyAction is a cluster-wide operation on the gossip keyring.
type GossipKeyAction string

// Keyring operations, in the order of a key rotation.
const (
	GossipKeyInstall GossipKeyAction = "install"
	GossipKeyUse     GossipKeyAction = "use"
	GossipKeyRemove  GossipKeyAction = "remove"
)

// GossipKeyChange is `hearth operator gossip keys install|use|remove`.
type GossipKeyChange struct {
	Action GossipKeyAction
	// Key is the key to install, in base64.
	Key model.Secret
	// ID names the key to use or to remove.
	ID string
	// Force applies the change even if it would disconnect a member.
	Force bool
}

// Validate checks the action and its required argument.
func (o GossipKeyChange) Validate() error {
	if !slices.Contains([]GossipKeyAction{GossipKeyInstall, GossipKeyUse, GossipKeyRemove}, o.Action) {
		return fmt.Errorf("%w: gossip key action %q: must be install, use or remove",
			model.ErrInvalid, string(o.Action))
	}
	if (o.Action == GossipKeyInstall) != (o.Key != "") || (o.Action != GossipKeyInstall) != (o.ID != "") {
		return fmt.Errorf("%w: %s gossip key: install requires a key; use and remove require a key ID",
			model.ErrInvalid, o.Action)
	}
	return nil
}

// GossipKeyView reports how many members have a key. It omits the key itself.
type GossipKeyView struct {
	ID string `json:"id"`
	// Holders counts the members that have the key installed, and Primary those that encrypt with
	// it.
	Holders int `json:"holders"`
	Primary int `json:"primary"`
}

// GossipKeysView is the result of a keyring query.
type GossipKeysView struct {
	Keys []GossipKeyView `json:"keys"`
	// Members counts the members queried, and Responded those that responded.
	Members   int `json:"members"`
	Responded int `json:"responded"`
	// Problems lists errors returned by members. Absent lists failed members, which may lack a key
	// when they rejoin.
	Problems []string `json:"problems"`
	Absent   []string `json:"absent"`
}
