package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/wire"
)

const (
	// maxS3Requests bounds the concurrent requests of one call.
	maxS3Requests = 16
	// s3Attempts is low so that the alarm shows the cause instead of a timeout. Workers retry.
	s3Attempts = 3
)

// s3Store keeps objects in a bucket. The key of an object is its name after the prefix.
type s3Store struct {
	client         *minio.Client
	creds          *s3Credentials
	bucket, prefix string
}

// newS3Store returns a store for a bucket without making a request, so a master starts even if S3 is down.
func newS3Store(endpoint, bucket, prefix string) (*s3Store, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("archive.s3_endpoint: %w", err)
	}
	creds := newS3Credentials()
	client, err := minio.New(u.Host, &minio.Options{
		Creds: credentials.New(creds), Secure: u.Scheme == "https", MaxRetries: s3Attempts,
	})
	if err != nil {
		return nil, fmt.Errorf("archive.s3_endpoint: %w", err)
	}
	return &s3Store{client: client, creds: creds, bucket: bucket, prefix: prefix}, nil
}

// requestEach makes one request for each item, up to maxS3Requests concurrently. The first error cancels the
// other requests, and is returned.
func requestEach[T any](ctx context.Context, items []T, request func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxS3Requests)
	for _, item := range items {
		group.Go(func() error { return request(ctx, item) })
	}
	return group.Wait()
}

// PutObjects implements store.
func (s *s3Store) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	return requestEach(ctx, objects, func(ctx context.Context, o wire.ArchiveObject) error {
		body := bytes.NewReader(o.Data)
		_, err := s.client.PutObject(ctx, s.bucket, s.prefix+o.Name, body, body.Size(), minio.PutObjectOptions{})
		return s.creds.explain(err)
	})
}

// GetObject implements store.
func (s *s3Store) GetObject(ctx context.Context, name string) ([]byte, error) {
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, s.creds.explain(err)
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, maxObjectBytes))
}

// eachName calls visit with each name in the store that begins with namePrefix, in sorted order. S3 returns
// 1,000 names for each request.
func (s *s3Store) eachName(ctx context.Context, namePrefix string, visit func(name string)) error {
	options := minio.ListObjectsOptions{Prefix: s.prefix + namePrefix, Recursive: true}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return s.creds.explain(o.Err)
		}
		visit(strings.TrimPrefix(o.Key, s.prefix))
	}
	return ctx.Err() // a canceled listing just ends, and must not pass for a complete one
}

// ListObjects implements store.
func (s *s3Store) ListObjects(ctx context.Context, shard string) (names []string, err error) {
	err = s.eachName(ctx, shard+"/", func(name string) { names = append(names, name) })
	return names, err
}

// scan implements store: it calls visit with the names in each shard. It lists the whole bucket once, which
// takes far fewer requests than a listing of each shard. The listing is sorted, so a shard is complete when
// the next one begins.
func (s *s3Store) scan(ctx context.Context, visit func(shard string, names []string)) error {
	var currentShard string
	var names []string // in currentShard
	err := s.eachName(ctx, "", func(name string) {
		shard, ok := shardOfName(name)
		if !ok {
			return
		}
		if shard != currentShard && len(names) > 0 {
			visit(currentShard, names)
			names = nil
		}
		currentShard = shard
		names = append(names, name)
	})
	if err != nil {
		return err // the last shard may be incomplete
	}
	if len(names) > 0 {
		visit(currentShard, names)
	}
	return nil
}

// remove implements store.
func (s *s3Store) remove(ctx context.Context, names []string) error {
	return requestEach(ctx, names, func(ctx context.Context, name string) error {
		return s.creds.explain(s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	})
}

// capacity implements store. A bucket has no size, so only the quotas limit the archive.
func (*s3Store) capacity(context.Context, int64) int64 { return math.MaxInt64 }
