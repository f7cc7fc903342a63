package dev

import (
	"context"
	"fmt"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/demo"
)

func TestDemo_ExitCodes(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, tc := range []struct {
		name string
		ctx  context.Context
		err  error
		want int
	}{
		{"bad arguments", t.Context(), fmt.Errorf("x: %w", demo.ErrUsage), 2},
		{"timeout", t.Context(), context.DeadlineExceeded, 1},
		{"interrupted", cancelled, context.Canceled, 130},
	} {
		if got := cmdutil.ExitCode(demoError(tc.ctx, tc.err)); got != tc.want {
			t.Errorf("%s: got exit code %d, want %d", tc.name, got, tc.want)
		}
	}
	if err := demoError(cancelled, nil); err != nil {
		t.Errorf("success became %v", err)
	}
}

func TestDemo_SparkHint(t *testing.T) {
	c := &demo.Cluster{Masters: []demo.Master{{Spark: "a:1", SparkConnect: "a:3"}, {Spark: "b:2", SparkConnect: "b:4"}}}
	const connect = "\nSpark Connect, with Spark 4, is at each of:\n\n  sc://a:3\n  sc://b:4\n"
	for _, tc := range []struct {
		conf demo.Config
		want string
	}{
		{demo.Config{}, ""},
		{demo.Config{SparkHomes: []string{"/opt/spark"}}, "  /opt/spark/bin/spark-submit --master spark://a:1,b:2 APP\n" + connect},
		{demo.Config{SparkHomes: []string{"/opt/spark"}, Secure: true}, "  hearth spark properties --out spark.conf\n" +
			"  /opt/spark/bin/spark-submit --properties-file spark.conf APP\n" + connect + "\nPython then needs:\n\n" +
			"  export GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=$HEARTH_TLS_DIR/ca.pem\n  export SPARK_CONNECT_AUTHENTICATE_TOKEN=$(cat $HEARTH_TOKEN_FILE)\n"},
	} {
		if got := (&demoFlags{conf: tc.conf}).sparkHint(c); got != tc.want {
			t.Errorf("%+v: got %q, want %q", tc.conf, got, tc.want)
		}
	}
}
