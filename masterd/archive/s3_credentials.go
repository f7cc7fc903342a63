package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// iamTimeout bounds a request for the machine's role. Outside a cloud, nothing responds to it.
const iamTimeout = time.Second

// s3Credentials come from AWS's environment variables, its credentials file or the machine's role, in that order.
// minio-go's chain discards the errors of its providers and goes on anonymously, so this type keeps them.
type s3Credentials struct {
	credentials.Chain
	env, file, role *watchedProvider
}

func newS3Credentials() *s3Credentials {
	c := &s3Credentials{
		env:  &watchedProvider{Provider: &credentials.EnvAWS{}},
		file: &watchedProvider{Provider: &credentials.FileAWSCredentials{}},
		role: &watchedProvider{Provider: &credentials.IAM{Client: &http.Client{Timeout: iamTimeout}}},
	}
	c.Providers = []credentials.Provider{c.env, c.file, c.role}
	return c
}

// explain adds to a denied request why it had no credentials, if that is so. It returns other errors as they are.
func (c *s3Credentials) explain(err error) error {
	if minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
		return err
	}
	env, file, role := c.env.failure.Load(), c.file.failure.Load(), c.role.failure.Load()
	if env == nil || file == nil || role == nil {
		return err
	}
	return fmt.Errorf("found no S3 credentials (environment: %s; credentials file: %s; machine's role: %s): %w",
		*env, *file, *role, err)
}

// watchedProvider remembers why its latest attempt found no credentials.
type watchedProvider struct {
	credentials.Provider
	failure atomic.Pointer[string] // nil after a success
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *watchedProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := p.Provider.RetrieveWithCredContext(cc)
	failure := "no key"
	if err != nil {
		failure = strings.ReplaceAll(err.Error(), "\n", ", ")
		var pathErr *fs.PathError
		_, isFile := p.Provider.(*credentials.FileAWSCredentials)
		if isFile && !errors.As(err, &pathErr) {
			failure, _, _ = strings.Cut(failure, ": ") // the rest may quote a malformed line with the secret key
		}
	}
	if value.AccessKeyID == "" && value.SecretAccessKey == "" {
		p.failure.Store(&failure)
	} else {
		p.failure.Store(nil)
	}
	return value, err
}
