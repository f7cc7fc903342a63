//go:build !linux

package job

import (
	"context"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// dirIsOptional reports that work may run on workers that lack the current directory. A Mac runs no worker, and it
// mounts even shared storage at paths of its own, such as /Volumes/data.
func dirIsOptional(context.Context, *cmdutil.Session) bool { return true }
