package install

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// checkRevocations refuses a bundle that would make a revoked certificate valid again. A backup or a second
// copy of the cluster's directory issues such bundles.
func (in *installer) checkRevocations(role tlsconf.Role) {
	name := bundle.TLSDir(role) + "/" + tlsconf.RevokedFile
	if !slices.ContainsFunc(in.files, func(f file) bool { return f.name == name && f.action == replace }) {
		return
	}
	current, _ := os.ReadFile(in.Layout.path(name)) // planFile has reported an error
	trusted := parsePEM(in.Bundle.Files[bundle.TLSDir(role)+"/"+ca.BundleFile], x509.ParseCertificate)
	kept := revokedSerials(in.Bundle.Files[name], trusted)
	for serial := range revokedSerials(string(current), trusted) {
		if !kept[serial] {
			in.fail("files", "the bundle would make the revoked certificate %s valid again: "+
				"copy %s to %s/ in the cluster's directory, "+
				"repeat any newer revocations, and run hearth cluster renew",
				serial, in.Layout.path(name), bundle.CADir)
			return
		}
	}
}

// revokedSerials ignores the lists of other CAs, such as one that a rotation has retired.
func revokedSerials(lists string, trusted []*x509.Certificate) map[string]bool {
	serials := map[string]bool{}
	for _, list := range parsePEM(lists, x509.ParseRevocationList) {
		if slices.ContainsFunc(trusted, func(c *x509.Certificate) bool { return list.CheckSignatureFrom(c) == nil }) {
			for _, e := range list.RevokedCertificateEntries {
				serials[e.SerialNumber.Text(16)] = true
			}
		}
	}
	return serials
}

// parsePEM skips invalid blocks.
func parsePEM[T any](text string, parse func([]byte) (T, error)) (all []T) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if v, err := parse(block.Bytes); err == nil {
			all = append(all, v)
		}
	}
	return all
}
