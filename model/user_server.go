package model

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// Limits on Spark Connect servers and their properties.
const (
	// MaxConnectServers bounds the servers of one user that are not being killed.
	MaxConnectServers = 3
	// MaxConnectPropertyBytes bounds the names and values of one server's properties.
	MaxConnectPropertyBytes = 16 << 10
	// MaxUserServers is the number of UserServer records beyond which no further user can save
	// properties.
	MaxUserServers = 4096
)

// SparkConnectPortVar is the executor environment variable in which a Spark Connect server announces its
// port when it registers its application.
const SparkConnectPortVar = "HEARTH_SPARK_CONNECT_PORT"

// UserServer is the replicated record of a Spark Connect server, which its user and its Properties identify, or of
// one application's History Server. It exists while it has a driver or is Saved, and is immutable.
type UserServer struct {
	// User and Verified are the Principal and Verified of the driver.
	User     string
	Verified bool
	// Driver is the active driver that runs the server, or empty.
	Driver JobID
	// Properties are the user's own Spark properties.
	Properties map[string]string
	// Saved marks the user's default server, which a plain sc:// URL reaches. At most one record of a user is Saved,
	// and that record has Properties. If none is, the default is the server without Properties.
	Saved bool
	// HistoryOf is that of the driver.
	HistoryOf JobID
}

// Owner returns the user's QualifiedName.
func (s *UserServer) Owner() string { return QualifiedName(s.User, s.Verified) }

// MaxHistoryServers bounds the History Servers of one user, which others may start.
const MaxHistoryServers = 5

// HistoryServerKey returns the Key of an application's History Server.
func HistoryServerKey(owner string, app JobID) string { return owner + "\x00" + string(app) }

// ConnectServerPrefix starts the Key of each Spark Connect server of a user.
func ConnectServerPrefix(owner string) string { return owner + "\x00connect-" }

// Key returns the record's unique key.
func (s *UserServer) Key() string {
	if s.HistoryOf != "" {
		return HistoryServerKey(s.Owner(), s.HistoryOf)
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		text = fmt.Appendf(text, "%d %d %s%s", len(name), len(s.Properties[name]), name, s.Properties[name])
	}
	return fmt.Sprintf("%s%x", ConnectServerPrefix(s.Owner()), sha256.Sum256(text))
}
