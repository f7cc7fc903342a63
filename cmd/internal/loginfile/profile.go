package loginfile

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/model"
)

const profileName = "profile.json"

// Profile has the fields of a File that a stored login keeps besides the client's configuration.
type Profile struct {
	User    string     `json:"user"`
	Role    model.Role `json:"role"`
	Connect string     `json:"connect"`
	Web     string     `json:"web"`
	// SignOn is the URL at which the user has signed in, or empty if the token came another way.
	SignOn string `json:"sign_on,omitempty"`
	// ClusterID comes from the masters. It tells a renewal from a login to another cluster of the same name.
	ClusterID string `json:"cluster_id"`
}

// ReadProfile returns the profile of the login in dir, or the zero value. A login works without one.
func ReadProfile(dir string) (p Profile) {
	if data, err := os.ReadFile(filepath.Join(dir, profileName)); err == nil {
		_ = json.Unmarshal(data, &p)
	}
	return p
}

// Save adds p to the login in dir.
func (p Profile) Save(dir string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, profileName), data, 0o600)
}
