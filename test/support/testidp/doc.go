// Package testidp has a small OpenID Connect provider, and a client that signs in as a browser would. Both work on a
// simulated network. The tests in test/e2e/security use Keycloak and Chromium instead.
package testidp
