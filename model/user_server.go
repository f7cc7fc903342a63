package model

// Limits on the properties that users save for their Spark Connect servers.
const (
	// MaxConnectPropertyBytes bounds the names and values of one user's properties.
	MaxConnectPropertyBytes = 16 << 10
	// MaxUserServers is the number of UserServer records beyond which no further user can save
	// properties.
	MaxUserServers = 4096
)

// SparkConnectPortVar is the executor environment variable in which a Spark Connect server announces its
// port when it registers its application.
const SparkConnectPortVar = "HEARTH_SPARK_CONNECT_PORT"

// UserServer is the replicated record of one user's Spark Connect server, or of one application's
// History Server. It exists while it has a driver or properties, and is immutable.
type UserServer struct {
	// User and Verified are the Principal and Verified of the driver.
	User     string
	Verified bool
	// Driver is the active driver that runs the server, or empty.
	Driver JobID
	// Properties are the user's own Spark properties. They also apply to the next driver.
	Properties map[string]string
	// HistoryOf is that of the driver.
	HistoryOf JobID
}

// Owner returns the user's QualifiedName.
func (s *UserServer) Owner() string { return QualifiedName(s.User, s.Verified) }

// MaxHistoryServers bounds the History Servers of one user, which others may start.
const MaxHistoryServers = 5

// ServerKey returns the key of a UserServer. For a Spark Connect server, historyOf is empty and the key is owner.
func ServerKey(owner string, historyOf JobID) string {
	if historyOf == "" {
		return owner
	}
	return owner + "\x00" + string(historyOf)
}

// Key returns the record's ServerKey.
func (s *UserServer) Key() string { return ServerKey(s.Owner(), s.HistoryOf) }
