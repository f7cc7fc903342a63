package api

import "github.com/hearthd/hearth/model"

// StartConnectServerRequest starts the caller's Spark Connect server. The zero value keeps a server that
// is already there.
type StartConnectServerRequest struct {
	// Restart replaces an existing server, whose sessions are lost. Other properties replace only an unused one.
	Restart bool
	// OwnSessions is the number of open sessions with which a server still counts as unused.
	OwnSessions int32
	// ResetProperties removes the caller's saved properties before Properties are added.
	ResetProperties bool
	// Unset is like ResetProperties for the properties with these names.
	Unset []string
	// Properties are Spark properties to save. An empty value removes one, and clears a default list too.
	Properties map[string]string
}

// ConnectServersView lists the users who have a Spark Connect server or saved properties, by name.
type ConnectServersView struct {
	Version   int                 `json:"version"`
	Staleness Staleness           `json:"staleness"`
	Servers   []ConnectServerView `json:"servers"`
	// NextPageToken is as in Page.
	NextPageToken string `json:"next_page_token"`
}

// ConnectServerView describes one user's Spark Connect server.
type ConnectServerView struct {
	User string `json:"user"`
	Own  bool   `json:"own"` // it is the caller's
	// Job and the fields up to Properties describe the server's job. They are empty without one.
	Job         model.JobID    `json:"job"`
	State       model.JobState `json:"state"`
	Queue       string         `json:"queue"`
	SubmittedAt string         `json:"submitted_at"`
	Wait        *WaitView      `json:"wait,omitempty"` // as in JobView
	// Properties are the user's saved ones, as sorted and redacted NAME=VALUE, or Hidden.
	Properties []string `json:"properties"`
}
