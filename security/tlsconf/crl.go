package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/internal/usertext"
)

// RevokedFile is an optional file next to ca_file that holds PEM-encoded CRLs (RFC 5280, section
// 5). It is reloaded with the other TLS files.
const RevokedFile = "revoked.pem"

const crlBlock = "X509 CRL"

// revoked is the set of revoked certificates, keyed by certificateKey.
type revoked map[string]struct{}

// certificateKey identifies a certificate by issuer and serial number, as a CRL does.
func certificateKey(issuer []byte, serial interface{ String() string }) string {
	return string(issuer) + "\x00" + serial.String()
}

func (r revoked) has(cert *x509.Certificate) bool {
	_, ok := r[certificateKey(cert.RawIssuer, cert.SerialNumber)]
	return ok
}

func revokedPath(caFile string) string { return filepath.Join(filepath.Dir(caFile), RevokedFile) }

// readRevoked loads the CRLs next to caFile. Each must be signed by a trusted CA.
func readRevoked(caFile string, authorities []*x509.Certificate) (revoked, error) {
	path := revokedPath(caFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // the file is optional
	}
	text, err := readFile("CRL file", path)
	if err != nil {
		return nil, err
	}
	out := make(revoked)
	lists := 0
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		if block.Type != crlBlock {
			return nil, fmt.Errorf("%s: must hold CRLs from hearth operator ca revoke, found %q",
				path, clip(block.Type))
		}
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: must hold CRLs from hearth operator ca revoke: %w", path, err)
		}
		isSigner := func(a *x509.Certificate) bool { return list.CheckSignatureFrom(a) == nil }
		if !slices.ContainsFunc(authorities, isSigner) {
			return nil, fmt.Errorf("%s: CRL must be signed by a CA in ca_file %s, not by %q",
				path, caFile, clip(list.Issuer.CommonName))
		}
		lists++
		for _, e := range list.RevokedCertificateEntries {
			out[certificateKey(list.RawIssuer, e.SerialNumber)] = struct{}{}
		}
	}
	if lists == 0 {
		return nil, fmt.Errorf("%s: must hold CRLs from hearth operator ca revoke, found none", path)
	}
	return out, nil
}

// Trust returns what a client needs to verify the cluster: the result of Authorities, and the content of RevokedFile,
// which is empty if there is none.
func (s *Source) Trust() (ca, lists []byte, err error) {
	lists, err = os.ReadFile(revokedPath(s.files.CAFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return s.Authorities(), []byte(usertext.Lenient(lists)), err
}
