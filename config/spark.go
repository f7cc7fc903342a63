package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

const maxSecretLineBytes = 4 << 10

// ReadSparkSecret reads the value of spark.authenticate.secret from a file, without surrounding
// white space. It returns "" if path is empty, and rejects a file that other users can access.
func ReadSparkSecret(path string) (model.Secret, error) {
	if path == "" {
		return "", nil
	}
	return readSecretLine("spark.secret_file", path, "the value of spark.authenticate.secret")
}

// readSecretLine reads the file of a key. content says what the file should have, for an error.
func readSecretLine(field, path, content string) (model.Secret, error) {
	text, err := readText(path, maxSecretLineBytes)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", field, path, err)
	}
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o007 != 0 {
		return "", fmt.Errorf("%s %s: mode %04o allows access by all users; run chmod 600",
			field, path, info.Mode().Perm())
	}
	secret := strings.TrimSpace(text)
	if secret == "" || strings.Contains(secret, "\n") {
		return "", fmt.Errorf("%s %s: must contain %s as one line of text", field, path, content)
	}
	return model.Secret(secret), nil
}

// ReadSparkTLS loads the certificate for Spark RPC over TLS. It returns nil if none is configured.
func ReadSparkTLS(t TLS) (*tls.Config, error) {
	if !t.Enabled() {
		return nil, nil
	}
	certText, certErr := readPEM(t.CertFile)
	keyText, keyErr := readPEM(t.KeyFile)
	cert, err := tls.X509KeyPair(certText, keyText)
	if err := cmp.Or(certErr, keyErr, err); err != nil {
		return nil, fmt.Errorf("spark.tls_cert_file and spark.tls_key_file: %w", err)
	}
	cfg := &tls.Config{Certificates: []tls.Certificate{cert}}
	if t.CAFile == "" {
		return cfg, nil
	}
	pem, err := readPEM(t.CAFile)
	if err != nil {
		return nil, fmt.Errorf("spark.tls_ca_file: %w", err)
	}
	cfg.RootCAs = x509.NewCertPool()
	if !cfg.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("spark.tls_ca_file %s: must contain PEM certificates", t.CAFile)
	}
	return cfg, nil
}

// sparkPortValue is a port or "off".
func sparkPortValue(p *SparkPort) value {
	number := portValue(&p.Number)
	return scalarValue("port", func(s string) error {
		p.Explicit, p.Off = true, s == "off"
		if !p.Off && number.set([]string{s}) != nil {
			return fmt.Errorf("must be a port between 1 and %d, 0 to let the kernel choose, or off", maxPort)
		}
		return nil
	}, func() string {
		if p.Off {
			return "off"
		}
		return number.text()
	})
}

// masterSpark closes the Spark port where it would bypass authentication. Spark's protocol carries
// no Hearth certificate, so a secured cluster needs Spark's own secret.
func (v *validator) masterSpark(c *MasterConfig) {
	s := &c.Spark
	_, explicit := v.sources["spark.port"]
	if c.Secured() && s.SecretFile == "" {
		if explicit && !s.Port.Off && s.Port.Number != 0 {
			v.bad("spark.port", strconv.Itoa(s.Port.Number),
				"requires spark.secret_file on a cluster with TLS or tokens, "+
					"because Spark drivers could otherwise run code without authenticating")
		}
		s.Port.Off = true
	}
	if !explicit && c.Network.GRPCPort == 0 {
		s.Port.Number = 0
	}
	v.sparkREST(c)
	v.sparkProxy(c)
	if s.Port.Off && !s.Connect.Port.Off {
		v.bad("spark.connect_port", strconv.Itoa(s.Connect.Port.Number),
			"requires spark.port, where the users' servers register; with TLS or tokens, also set spark.secret_file")
	}
	hasKeyPair := s.TLS.CertFile != "" && s.TLS.KeyFile != ""
	if s.TLS.Enabled() && !hasKeyPair {
		v.bad("spark.tls_cert_file", s.TLS.CertFile,
			"Spark RPC over TLS requires both spark.tls_cert_file and spark.tls_key_file")
	}
}

// sparkREST closes the REST port by default wherever another port requires authentication.
func (v *validator) sparkREST(c *MasterConfig) {
	s := &c.Spark
	_, explicit := v.sources["spark.rest_port"]
	if explicit && s.Port.Off && !s.RESTPort.Off && s.RESTPort.Number != 0 {
		v.bad("spark.rest_port", strconv.Itoa(s.RESTPort.Number),
			"requires spark.port, where the submitted drivers register; with TLS or tokens, also set spark.secret_file")
	}
	otherPortsAuthenticate := c.Secured() || s.SecretFile != "" || s.TLS.Enabled()
	closedByDefault := otherPortsAuthenticate && !explicit
	if s.Port.Off || closedByDefault {
		s.RESTPort.Off = true
	}
	if !explicit && c.Network.GRPCPort == 0 {
		s.RESTPort.Number = 0
	}
}

// sparkProxy turns the reverse proxy on by default wherever drivers guard their UIs.
func (v *validator) sparkProxy(c *MasterConfig) {
	s := &c.Spark
	if _, explicit := v.sources["spark.reverse_proxy"]; !explicit {
		s.ReverseProxy = s.SecretFile != ""
	}
	_, s.ReverseProxyPort.Explicit = v.sources["spark.reverse_proxy_port"]
	if !s.ReverseProxyPort.Explicit && c.Network.GRPCPort == 0 {
		s.ReverseProxyPort.Number = 0
	}
}

const mavenCentral = "https://repo.maven.apache.org/maven2"

// repositoryValue parses the URL of a Maven repository.
func repositoryValue(p *string) value {
	return scalarValue("url", func(text string) error {
		text = strings.TrimSpace(text)
		if text == "" || (model.Artifact{URL: text}).ValidateURL() != nil {
			return errors.New("must be an http, https or file URL without a password, such as " + mavenCentral)
		}
		*p = text
		return nil
	}, func() string { return *p })
}
