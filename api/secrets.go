package api

// SecretView describes a stored secret without its value.
type SecretView struct {
	User      string `json:"user"`  // empty for a group's secret
	Group     string `json:"group"` // empty for a user's secret
	Name      string `json:"name"`
	KeyID     string `json:"key_id"` // of the masters' key that encrypts it
	UpdatedAt string `json:"updated_at"`
}

// SecretsResponse lists secrets by owner and name.
type SecretsResponse struct {
	Secrets       []SecretView
	NextPageToken string
}

// DeleteSecretsRequest selects a secret.
type DeleteSecretsRequest struct {
	// User defaults to the caller. Only an operator may name another.
	User string
	// Group, which only an operator may name, excludes User.
	Group string
	Name  string
}
