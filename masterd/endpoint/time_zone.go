package endpoint

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// This file checks the time zones in requests. The FSM cannot, because masters may know different zones.

// spellZones gives the zones that a job chooses their canonical spelling, and refuses an unknown one. It sets
// spec.TimeZone to the job's own TZ if that names a zone, so that the work which a driver starts inherits it.
func spellZones(spec *model.JobSpec) error {
	env, zone, err := timezone.ParseEnv(spec.Command.Env)
	if err == nil {
		spec.SparkProperties = maps.Clone(spec.SparkProperties)
		err = sparkconf.SpellZones(spec.SparkProperties)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if err := timezone.CheckJava(zone); err != nil && len(spec.SparkProperties) > 0 {
		return fmt.Errorf("%w: %s=%.64q: %w", model.ErrInvalid, timezone.Variable, zone, err)
	}
	spec.Command.Env = env
	spec.TimeZone, _ = timezone.Parse(zone) // empty for any other value
	return nil
}

// spellZoneSettings is spellZones for changes to the cluster's settings. It returns a copy.
func spellZoneSettings(changes map[string]string) (map[string]string, error) {
	changes = maps.Clone(changes)
	if err := sparkconf.SpellZones(changes); err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if given := changes[model.SettingTimeZone]; given != "" {
		zone, err := timezone.Parse(given)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", model.ErrInvalid, model.SettingTimeZone, err)
		}
		changes[model.SettingTimeZone] = zone
	}
	return changes, nil
}

// scheduleZone returns the zone of a schedule that is being submitted: the requested one, if any, or else the one that
// it has, or else the cluster's. So neither a new setting nor a deployment without --time-zone moves its runs.
func scheduleZone(v *fsm.View, key model.JobKey, requested string) (string, error) {
	if requested != "" {
		zone, err := timezone.Parse(requested)
		if err != nil {
			return "", fmt.Errorf("%w: %w", model.ErrInvalid, err)
		}
		return zone, nil
	}
	if j, ok := v.NamedJob(key); ok && j.Schedule != nil {
		return j.Schedule.TimeZone, nil
	}
	return cmp.Or(v.Settings().TimeZone, timezone.UTC), nil
}
