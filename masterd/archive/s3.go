package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/wire"
)

const (
	// s3Requests bounds the concurrent requests of one call.
	s3Requests = 16
	// s3Attempts is low so that the alarm shows the cause instead of a timeout. Workers retry.
	s3Attempts = 3
)

// s3Store keeps objects in a bucket.
type s3Store struct {
	client         *minio.Client
	bucket, prefix string
}

// newS3Store makes no request. Credentials come from AWS's variables, its credentials file or the machine's role.
func newS3Store(endpoint, bucket, prefix string) (*s3Store, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("archive.s3_endpoint: %w", err)
	}
	creds := credentials.NewChainCredentials([]credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{Client: &http.Client{Timeout: peerTimeout}},
	})
	client, err := minio.New(u.Host, &minio.Options{Creds: creds, Secure: u.Scheme == "https", MaxRetries: s3Attempts})
	if err != nil {
		return nil, fmt.Errorf("archive.s3_endpoint: %w", err)
	}
	return &s3Store{client, bucket, prefix}, nil
}

func forEach[T any](ctx context.Context, list []T, request func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(s3Requests)
	for _, item := range list {
		g.Go(func() error { return request(ctx, item) })
	}
	return g.Wait()
}

func (s *s3Store) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	return forEach(ctx, objects, func(ctx context.Context, o wire.ArchiveObject) error {
		_, err := s.client.PutObject(ctx, s.bucket, s.prefix+o.Name, bytes.NewReader(o.Data), int64(len(o.Data)), minio.PutObjectOptions{})
		return err
	})
}

func (s *s3Store) GetObject(ctx context.Context, name string) ([]byte, error) {
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, maxObjectBytes))
}

// list calls add for each name with a prefix.
func (s *s3Store) list(ctx context.Context, prefix string, add func(name string)) error {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return o.Err
		}
		add(strings.TrimPrefix(o.Key, s.prefix))
	}
	return ctx.Err()
}

func (s *s3Store) ListObjects(ctx context.Context, shard string) (names []string, err error) {
	err = s.list(ctx, shard+"/", func(name string) { names = append(names, name) })
	return names, err
}

// scan takes one request for 1,000 objects. A listing is sorted, so the names of a shard are adjacent.
func (s *s3Store) scan(ctx context.Context, visit func(shard string, names []string)) error {
	var current string
	var names []string
	err := s.list(ctx, "", func(name string) {
		shard, ok := shardOfName(name)
		if !ok {
			return
		}
		if shard != current && len(names) > 0 {
			visit(current, names)
			names = nil
		}
		current, names = shard, append(names, name)
	})
	if err == nil && len(names) > 0 {
		visit(current, names)
	}
	return err
}

func (s *s3Store) remove(ctx context.Context, names []string) error {
	return forEach(ctx, names, func(ctx context.Context, name string) error {
		return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
}

func (*s3Store) budget(context.Context, int64) int64 { return math.MaxInt64 }
