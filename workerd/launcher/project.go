//go:build linux

package launcher

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// ExtractProject unpacks the job's project, if it has one, into the directory of the process or into its read-only
// copy, and makes the process find its modules and commands. It must follow PlaceArtifacts and CreateCopy, and precede
// SealCopy and Assign.
func ExtractProject(ctx context.Context, lr *wire.LaunchRequest, req *supervisor.StartRequest) error {
	if !hasProject(lr) {
		return nil
	}
	own := filepath.Dir(req.Stdout)
	dir := own
	if hasCopy(lr) {
		dir = copyIn(own)
	}
	if err := projectzip.Extract(ctx, own, dir); err != nil {
		return fmt.Errorf("extract the project: %w", err)
	}
	if lr.Spec.UsesSpark() && !hasCopy(lr) {
		if err := returnKeytabs(own, &lr.Spec.ProcessSpec); err != nil {
			return fmt.Errorf("add the keytabs to the project: %w", err)
		}
	}
	support, env := filepath.Join(dir, projectzip.SupportDir), launch.ParseEnv(req.Env)
	env["PYTHONPATH"] = strings.TrimSuffix(support+":"+env["PYTHONPATH"], ":")
	env["PATH"] = filepath.Join(support, "bin") + ":" + cmp.Or(env["PATH"], "/usr/bin:/bin")
	req.Env = env.List()
	return nil
}

func hasProject(lr *wire.LaunchRequest) bool {
	return slices.ContainsFunc(lr.Spec.Artifacts, func(x model.Artifact) bool { return x.Name == projectzip.Name })
}
