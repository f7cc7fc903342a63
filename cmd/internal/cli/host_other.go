//go:build !linux

package cli

import "github.com/hearthd/hearth/cmd/internal/cli/cmdutil"

func newHostCommands(cmdutil.Streams) (host hostCommands, ok bool) { return hostCommands{}, false }
