package api

import "github.com/hearthd/hearth/model"

// KeepaliveGuide explains how a client with an sc:// URL survives when its master's host loses power.
const KeepaliveGuide = "https://hearthd.github.io/hearth/users/integrations/spark-connect/#turn-on-keepalive"

// KeepaliveHint returns the sentence that accompanies an sc:// URL, and leads up to KeepaliveGuide. It returns "" if
// the cluster has a single master, because a client then has no other master to reconnect to.
func (v ClusterView) KeepaliveHint() string {
	if len(v.Masters) < 2 {
		return ""
	}
	return "Clients of this URL hang if their master's host loses power, unless you turn on keepalive:"
}

// StartConnectServerRequest starts a Spark Connect server, unless the caller has one with the same properties. The
// zero value asks for the caller's default server, which has the saved properties.
type StartConnectServerRequest struct {
	// Restart replaces an existing server, whose sessions are lost, and saves the properties.
	Restart bool
	// IgnoreSaved neither uses nor changes the saved properties.
	IgnoreSaved bool
	// ResetProperties removes the caller's saved properties before Properties are added.
	ResetProperties bool
	// Unset is like ResetProperties for the properties with these names.
	Unset []string
	// Properties are added to the saved ones. An empty value removes one, and clears a default list too.
	Properties map[string]string
}

// ConnectServersView lists the Spark Connect servers that are active or have saved properties, by user.
type ConnectServersView struct {
	Version   int                 `json:"version"`
	Staleness Staleness           `json:"staleness"`
	Servers   []ConnectServerView `json:"servers"`
	// NextPageToken is as in Page.
	NextPageToken string `json:"next_page_token"`
}

// ConnectServerView describes one Spark Connect server.
type ConnectServerView struct {
	User string `json:"user"`
	Own  bool   `json:"own"` // it is the caller's
	// Default is set for the server that the user reaches with a plain sc:// URL. Its Properties are saved.
	Default bool `json:"default"`
	// Job and the fields up to Properties describe the server's job. They are empty without one.
	Job         model.JobID    `json:"job"`
	State       model.JobState `json:"state"`
	Queue       string         `json:"queue"`
	SubmittedAt string         `json:"submitted_at"`
	Wait        *WaitView      `json:"wait,omitempty"` // as in JobView
	// Properties are the user's own, as sorted and redacted NAME=VALUE, or Hidden.
	Properties []string `json:"properties"`
	// Libraries has NAME==VERSION for each library that the requirements name, once a worker has resolved them.
	// Only the owner gets it.
	Libraries []string `json:"libraries,omitempty"`
}
