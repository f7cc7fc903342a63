package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

const maxCAFileBytes = 1 << 20

var domainName = regexp.MustCompile(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*$`)

// OIDC configures single sign-on through an OpenID Connect provider. It is off unless Issuer is set.
type OIDC struct {
	Issuer           string
	ClientID         string
	ClientSecretFile string
	// CAFile holds authorities that are trusted for the provider, besides the system's.
	CAFile string
	// Scopes are requested besides openid, email and profile.
	Scopes                 []string
	NameClaim, GroupsClaim string
	// StripDomains are removed from the names of new users.
	StripDomains []string
	// Roles and Groups are keyed by the names of the provider's groups.
	Roles         map[string]model.Role
	Groups        map[string]string
	TokenLifetime time.Duration
}

// DefaultOIDC returns the defaults of the section oidc, which leave single sign-on off.
func DefaultOIDC() OIDC {
	return OIDC{NameClaim: "preferred_username", GroupsClaim: "groups", TokenLifetime: 7 * model.Day}
}

func oidcKeys(o *OIDC) []key {
	groupName := func(name string) (string, error) { return name, model.ValidGroupName(name) }
	return []key{
		{
			section: "oidc", name: "issuer", value: stringValue(&o.Issuer),
			usage: "URL of the OpenID Connect provider, which turns on single sign-on; " +
				"the whole section must be the same on all masters",
		},
		{
			section: "oidc", name: "client_id", value: stringValue(&o.ClientID),
			usage: "ID of Hearth's client at the provider",
		},
		{
			section: "oidc", name: "client_secret_file", value: stringValue(&o.ClientSecretFile),
			usage: "file (mode 0600) with the secret of that client",
		},
		{
			section: "oidc", name: "ca_file", value: stringValue(&o.CAFile),
			usage: "CA certificates (PEM) of the provider, if the system does not trust it",
		},
		{
			section: "oidc", name: "roles", value: providerGroupsValue(&o.Roles, "ROLE", model.ParseRole),
			usage: "the provider's groups that may sign in, as GROUP=ROLE; a person gets their highest role " +
				"(default: nobody may)",
		},
		{
			section: "oidc", name: "groups", value: providerGroupsValue(&o.Groups, "NAME", groupName),
			usage: "the provider's groups that decide, at each sign-in, who belongs to a group of Hearth, " +
				"as GROUP=NAME",
		},
		{
			section: "oidc", name: "name_claim", value: stringValue(&o.NameClaim),
			usage: "claim that names a new user; choose one that people cannot edit, " +
				"or email, which the provider must have verified",
		},
		{
			section: "oidc", name: "strip_domains", value: namesValue(&o.StripDomains),
			usage: "your own domains, which are removed from a new user's name, so that ann@example.org becomes ann",
		},
		{
			section: "oidc", name: "groups_claim", value: stringValue(&o.GroupsClaim),
			usage: "claim that lists a person's groups; change it to use another, such as roles",
		},
		{
			section: "oidc", name: "scopes", value: namesValue(&o.Scopes),
			usage: "scopes to request besides openid, email and profile; " +
				"set it to groups if the provider sends groups only on request",
		},
		{
			section: "oidc", name: "token_lifetime", value: durationValue(&o.TokenLifetime, time.Minute, maxRetention),
			usage: "how long the token from a sign-in lasts; lower it so that a leaver loses access sooner",
		},
	}
}

// providerGroupsValue is a mapping from the provider's groups. It splits at the last "=", because the name of an LDAP
// group contains some.
func providerGroupsValue[T any](p *map[string]T, what string, parse func(string) (T, error)) value {
	v := pairsValue("GROUP="+what, ",", func(parts []string) error {
		out := map[string]T{}
		for _, part := range parts {
			i := strings.LastIndex(part, "=")
			if i <= 0 {
				return errors.New("must have the form GROUP=" + what)
			}
			if _, twice := out[part[:i]]; twice {
				return fmt.Errorf("must name the group %q only once", clip(part[:i]))
			}
			parsed, err := parse(part[i+1:])
			if err != nil {
				return errors.New(strings.TrimPrefix(err.Error(), model.ErrInvalid.Error()+": "))
			}
			out[part[:i]] = parsed
		}
		*p = out
		return nil
	})
	v.splitsAtLast = true
	return v
}

func (v *validator) oidc(c *MasterConfig) {
	o := c.OIDC
	if o.Issuer == "" {
		if o.ClientID != "" || len(o.Roles) > 0 {
			v.bad("oidc.issuer", "", "required for single sign-on")
		}
		return
	}
	if !isSafeIssuer(o.Issuer) {
		v.bad("oidc.issuer", o.Issuer, "must be an https:// URL without a query, exactly as the provider states it")
	}
	if !c.TLS.Enabled() || c.Access.Tokens != TokensRequired {
		v.bad("oidc.issuer", o.Issuer, `requires TLS and access.tokens = "required"`)
	}
	if c.HTTP.ClientAuth == ClientAuthRequire {
		v.bad("http.client_auth", c.HTTP.ClientAuth, "must be auto or optional for single sign-on")
	}
	v.required("oidc.client_id", o.ClientID)
	v.required("oidc.client_secret_file", o.ClientSecretFile)
	v.required("oidc.name_claim", o.NameClaim)
	v.required("oidc.groups_claim", o.GroupsClaim)
	for _, domain := range o.StripDomains {
		if !domainName.MatchString(domain) {
			v.bad("oidc.strip_domains", domain, "must be a domain such as example.org, without @ or wildcards")
		}
	}
	if len(o.Roles) == 0 {
		v.warn("oidc.roles is empty, so nobody can sign in; list the provider's groups that may")
	}
}

// isSafeIssuer refuses plain HTTP even on loopback, where a job could take the provider's port and sign in as anybody.
func isSafeIssuer(issuer string) bool {
	u, err := url.Parse(issuer)
	return err == nil && u.Scheme == "https" && u.Host != "" && !strings.ContainsAny(issuer, "?#@")
}

// ReadClientSecret reads ClientSecretFile.
func (o OIDC) ReadClientSecret() (model.Secret, error) {
	return readSecretLine("oidc.client_secret_file", o.ClientSecretFile, "the client's secret")
}

// SystemRootsWith returns the system's authorities, and those in a PEM file unless path is empty.
func SystemRootsWith(path string) (*x509.CertPool, error) {
	pool, err := x509.SystemCertPool()
	if err != nil || path == "" {
		return pool, err
	}
	text, err := readPEM(path)
	if err == nil && !pool.AppendCertsFromPEM(text) {
		err = errors.New("must hold certificates in PEM form")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return pool, nil
}
