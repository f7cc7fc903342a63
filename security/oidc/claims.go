package oidc

import (
	"context"
	"fmt"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/hearthd/hearth/model"
)

// Person is what the provider says about whoever has signed in.
type Person struct {
	// Subject never changes, and belongs to nobody else at this provider.
	Subject string
	// Name is the value of Config.NameClaim. If that is missing or cannot be trusted, Name is empty and NameErr
	// says why. That matters only to somebody who has no user yet.
	Name    string
	NameErr error
	Groups  []string
}

// claims holds the decoded JSON of the ID token and of UserInfo.
type claims map[string]any

// addUserInfo adds the claims that the ID token lacks, because some providers send names and groups only here.
func (c claims) addUserInfo(ctx context.Context, provider *oidc.Provider, tokens *oauth2.Token, subject string) error {
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	var more claims
	if err == nil {
		err = info.Claims(&more)
	}
	if err != nil {
		return fmt.Errorf("the provider's UserInfo is %w: %.300s", model.ErrUnavailable, err.Error())
	}
	if info.Subject != subject {
		return fmt.Errorf("%w: the provider's UserInfo has another subject than its ID token", model.ErrRejected)
	}
	for name, value := range more {
		if c[name] == nil {
			c[name] = value
		}
	}
	return nil
}

func (c claims) person(subject string, cfg Config) (Person, error) {
	p := Person{Subject: subject}
	p.Name, p.NameErr = c.name(cfg.NameClaim)
	switch groups := c[cfg.GroupsClaim].(type) {
	case nil: // Keycloak omits an empty list
		if elsewhere, _ := c["_claim_names"].(map[string]any); elsewhere[cfg.GroupsClaim] != nil {
			return p, fmt.Errorf("%w: the provider has left out your groups, as Entra ID does above 200; "+
				"an operator should make it send only the groups that are assigned to Hearth", model.ErrRejected)
		}
	case string:
		p.Groups = []string{groups}
	case []any:
		for _, group := range groups {
			p.Groups = append(p.Groups, fmt.Sprint(group))
		}
	default:
		return p, fmt.Errorf("%w: the provider's claim %q is not a list of names; an operator should check "+
			"oidc.groups_claim", model.ErrRejected, cfg.GroupsClaim)
	}
	return p, nil
}

func (c claims) name(claim string) (string, error) {
	name, _ := c[claim].(string)
	isVerified := fmt.Sprint(c["email_verified"]) == "true" // Amazon Cognito sends a string
	switch {
	case name == "":
		return "", fmt.Errorf("the provider has sent no claim %q, which is oidc.name_claim", claim)
	case claim == "email" && !isVerified:
		return "", fmt.Errorf("the provider has not verified your email address %.100s", name)
	}
	return name, nil
}
