package api

// WebhooksView is the output of `hearth webhook list`.
type WebhooksView struct {
	Version  int           `json:"version"`
	Webhooks []WebhookView `json:"webhooks"` // by name
}

// WebhookView is one webhook. No view has the URL, because that is the receiver's password.
type WebhookView struct {
	Name      string `json:"name"`
	UpdatedAt string `json:"updated_at"`
	// Encrypted is false if the masters had no secrets key when the URL was set.
	Encrypted bool `json:"encrypted"`
	// Pending counts the events that wait for delivery.
	Pending int `json:"pending"`
	// Host is that of the URL, and LastError is why the latest delivery failed. Only operators see them.
	Host      string `json:"host"`
	LastError string `json:"last_error"`
}
