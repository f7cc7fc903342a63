// Package oidc asks an OpenID Connect provider who somebody is. It uses the authorization code flow of OpenID
// Connect Core 1.0, section 3.1, as a confidential client with PKCE (RFC 7636). It keeps none of the provider's tokens.
package oidc
