package auth

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// clientTLS returns a configuration that verifies a driver as Spark's SSLFactory does: by its
// certificate chain but not its host name. Spark processes usually share one key store.
func clientTLS(base *tls.Config) *tls.Config {
	cfg := base.Clone()
	cfg.InsecureSkipVerify = true // VerifyConnection replaces the default verification.
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: trusted(base), Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		if _, err := state.PeerCertificates[0].Verify(opts); err != nil {
			return fmt.Errorf("driver certificate: %w (check the master's spark.tls_ca_file)", err)
		}
		return nil
	}
	return cfg
}

func trusted(cfg *tls.Config) *x509.CertPool {
	if cfg.RootCAs != nil {
		return cfg.RootCAs
	}
	pool := x509.NewCertPool()
	for _, own := range cfg.Certificates {
		for _, der := range own.Certificate {
			if cert, err := x509.ParseCertificate(der); err == nil {
				pool.AddCert(cert)
			}
		}
	}
	return pool
}
