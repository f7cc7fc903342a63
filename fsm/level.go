package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Feature levels. See docs/adr/0023-feature-levels.md.
const (
	// BaseFeatureLevel is the level of the empty state. Every version supports it.
	BaseFeatureLevel = 1
	// MaxFeatureLevel is the highest level that this version supports.
	MaxFeatureLevel = 4
	// HistoryLevel enables the job history.
	HistoryLevel = 3
	// NameLevel enables the names of masters and workers.
	NameLevel = 3
	// keepFailuresLevel keeps the executors of a job's failed indexes longer than the others.
	keepFailuresLevel = 4
)

// minLevel returns the feature level that a command needs. Every command kind and command field
// that was added after level 1 must have a case here.
func minLevel(c *replogv1.Command) uint32 {
	switch k := c.GetKind().(type) {
	case *replogv1.Command_RaiseFeatureLevel:
		return max(k.RaiseFeatureLevel.GetLevel(), 1) - 1 // no level is skipped
	case *replogv1.Command_SetTargets:
		if k.SetTargets.GetSetExcluded() || len(k.SetTargets.GetExcluded()) > 0 {
			return 3
		}
	case *replogv1.Command_RegisterApp:
		if k.RegisterApp.GetSpec().GetRestart() == string(model.RestartOnFailure) {
			return 3
		}
	case *replogv1.Command_InitCluster:
		if s := k.InitCluster.GetSettings(); s.GetHistoryRetentionMs() != 0 || s.GetHistoryMaxJobs() != 0 {
			return HistoryLevel
		}
	case *replogv1.Command_SetSettings:
		for _, s := range k.SetSettings.GetSettings() {
			if s.GetName() == model.SettingHistoryRetention || s.GetName() == model.SettingHistoryMaxJobs {
				return HistoryLevel
			}
		}
	case *replogv1.Command_RegisterMaster:
		if k.RegisterMaster.GetMaster().GetName() != "" {
			return NameLevel
		}
	case *replogv1.Command_RegisterWorker:
		if k.RegisterWorker.GetOffer().GetName() != "" {
			return NameLevel
		}
		if k.RegisterWorker.GetOffer().GetDiskFault() != "" {
			return 2
		}
	}
	return BaseFeatureLevel
}

// checkLevel rejects a command that needs a higher feature level than the cluster has.
func checkLevel(c *replogv1.Command, have uint32) Result {
	if need := minLevel(c); need > have {
		return reject(model.RejectFeatureLevel,
			"this request needs feature level %d, but the cluster is at level %d; upgrade all masters, then run `hearth operator upgrade finalize`", need, have)
	}
	return Result{}
}

// CheckLevel returns a *model.RejectedError if c needs a higher feature level than the cluster has.
// Such a command must not be appended to the log, because it would stop older masters.
func (v *View) CheckLevel(c *replogv1.Command) error { return checkLevel(c, v.FeatureLevel()).Err() }

// checkSupported returns an error for a feature level that this version cannot apply.
func checkSupported(level uint32) error {
	if level > MaxFeatureLevel {
		return fmt.Errorf("it has feature level %d, but this version supports up to %d; upgrade Hearth", level, MaxFeatureLevel)
	}
	return nil
}

func (t *tx) raiseFeatureLevel(p *replogv1.RaiseFeatureLevel) Result {
	if p.GetLevel() <= t.meta.featureLevel {
		return Result{Repeated: true}
	}
	t.meta.featureLevel = p.GetLevel()
	if p.GetLevel() == HistoryLevel {
		t.recordRetained()
	}
	t.changedOnce(ChangeCluster)
	return Result{}
}
