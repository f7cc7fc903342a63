package client

import (
	"context"
	"fmt"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// atMostOnceLevel is the feature level from which every master knows model.JobSpec.AtMostOnce.
const atMostOnceLevel = 2

// checkFeatureLevel refuses an AtMostOnce job while the leader may be of a version that silently drops that field.
// It sends no request for other jobs, nor for a driver without supervision, which runs at most once in any case.
func (c *Client) checkFeatureLevel(ctx context.Context, spec *model.JobSpec) error {
	neverRestarts := spec.IsDriver() && !spec.Supervise
	if !spec.AtMostOnce || neverRestarts {
		return nil
	}
	status, err := c.Status(ctx)
	// The master may lag, or be part of no cluster yet. A driver's credential does not allow the second check.
	if err == nil && status.FeatureLevel < atMostOnceLevel && c.cfg.Driver == "" {
		status, err = readLeader(ctx, c, "read the feature level", statusWithLeader)
	}
	if err != nil || status.FeatureLevel >= atMostOnceLevel {
		return err
	}
	return model.RejectFeatureLevel.Err(fmt.Sprintf(
		"--retries 0 needs feature level %d, but the cluster is at level %d; "+
			"upgrade all masters, then run `hearth operator upgrade finalize`", atMostOnceLevel, status.FeatureLevel))
}

// encryptionLevel is the feature level from which the leader encrypts known keys, or else warns of them.
const encryptionLevel = 4

// withClearKeysWarning adds to the leader's warning about a submission the one that an older leader does not give.
// It sends no request unless spec has known keys.
func (c *Client) withClearKeysWarning(ctx context.Context, ofLeader string, spec *model.ProcessSpec) string {
	warning := spec.ClearKeysWarning()
	if strings.Contains(ofLeader, warning) {
		return ofLeader
	}
	if status, err := c.Status(ctx); err != nil || status.FeatureLevel >= encryptionLevel {
		return ofLeader // the submission has succeeded, so an error here must not hide that
	}
	return strings.TrimPrefix(ofLeader+"; "+warning, "; ")
}

// statusWithLeader reads the status after a call that succeeds only once a leader has taken over.
func statusWithLeader(ctx context.Context, m rpc.MasterClient) (api.ClusterView, error) {
	if _, err := m.RaftServers(ctx); err != nil {
		return api.ClusterView{}, err
	}
	return m.Status(ctx)
}
