package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Settings are the scheduler's replicated settings. Their slices and maps are never changed in place.
type Settings struct {
	SpreadOutApps         bool
	WorkerSelectionPolicy SelectionPolicy
	DefaultCores          int // cores of an app without CoresMax; 0 = no limit

	// SpreadOutDrivers places drivers round-robin. Otherwise a driver goes to the first worker, by
	// ID, that has capacity.
	SpreadOutDrivers bool
	MaxDrivers       int // limit on concurrently placed drivers; 0 = no limit
	// DriverShareMilli bounds the cores of placed drivers, in thousandths of
	// the cores that ALIVE workers offer; 0 = no limit.
	DriverShareMilli int
	// DriverHeadroom holds back a driver if drivers alone would then leave no room for an executor of
	// some Spark driver. With PolicyFair, it also limits a user's Spark drivers; see scheduler.Admission.
	DriverHeadroom bool
	// KillGraceMs is the time between SIGTERM and SIGKILL for jobs that do not set their own.
	KillGraceMs int64

	Policy SchedulingPolicy
	// SparkOverhead says whether Spark processes are allocated their Overhead. Empty means OverheadAuto.
	SparkOverhead string
	// PreemptAfterMs is how long demand stays unmet before PolicyFair preempts for it. Zero disables
	// preemption and overbooking. ShareAfterMs is derived from it.
	PreemptAfterMs int64
	// PreemptGraceMs is how long a preempted executor may finish its tasks and migrate its data. TaskGraceMs, the
	// time that a paused executor gets before that, is derived from it.
	PreemptGraceMs int64
	// Queues is sorted by name. QueueDefault exists even if it is not listed.
	Queues []Queue
	// UserCores and UserMemoryMiB limit the executors and drivers of each user (see AppUser). Zero means
	// no limit. Users holds the exceptions, sorted by name.
	UserCores     int
	UserMemoryMiB int64
	Users         []UserLimits
	// UserWaiting limits the number of each user's applications and drivers that have not started. UserWaitingMiB
	// limits the size of the user's waiting and running jobs and schedules; see SizeOf. Zero means no limit.
	UserWaiting    int
	UserWaitingMiB int64
	// Groups is sorted by name.
	Groups []Group
	// Identities is sorted by user. It has no setting names: only signing in, linking and removing a user change it.
	Identities []Identity

	// HistoryRetentionMs is how long the history keeps a record, on the cluster clock.
	HistoryRetentionMs int64
	HistoryMaxRecords  int
	// HistoryServerURL is the address at which browsers reach Spark's History Server, or empty.
	HistoryServerURL string

	// TimeZone is the IANA name of the zone that new jobs and schedules get. If it is empty, a job has the zone of its
	// worker, and a schedule has UTC.
	TimeZone string

	// SparkDefaults holds the Spark properties that apply unless a user sets them.
	SparkDefaults map[string]string
}

// DefaultSettings returns the defaults of Spark Standalone, plus DriverHeadroom.
func DefaultSettings() Settings {
	return Settings{
		SpreadOutApps: true, WorkerSelectionPolicy: CoresFreeDesc, SpreadOutDrivers: true,
		DriverHeadroom: true, KillGraceMs: DefaultKillGraceMs, SparkOverhead: OverheadAuto,
		Policy: PolicyFIFO, PreemptAfterMs: 5000, PreemptGraceMs: 10_000, UserWaiting: 10_000, UserWaitingMiB: 64,
		HistoryRetentionMs: DefaultHistoryRetentionMs, HistoryMaxRecords: DefaultHistoryMaxRecords,
	}
}

// Preempts reports whether preemption is enabled.
func (s Settings) Preempts() bool { return s.Policy == PolicyFair && s.PreemptAfterMs > 0 }

// Equal compares settings.
func (s Settings) Equal(o Settings) bool {
	order := s.Policy == o.Policy && slices.EqualFunc(s.Queues, o.Queues, Queue.Equal)
	placement := s.SpreadOutApps == o.SpreadOutApps && s.SpreadOutDrivers == o.SpreadOutDrivers &&
		s.WorkerSelectionPolicy == o.WorkerSelectionPolicy && s.DefaultCores == o.DefaultCores
	drivers := s.MaxDrivers == o.MaxDrivers && s.DriverShareMilli == o.DriverShareMilli &&
		s.DriverHeadroom == o.DriverHeadroom
	delays := s.PreemptAfterMs == o.PreemptAfterMs && s.PreemptGraceMs == o.PreemptGraceMs &&
		s.KillGraceMs == o.KillGraceMs
	limits := s.UserCores == o.UserCores && s.UserMemoryMiB == o.UserMemoryMiB &&
		s.UserWaiting == o.UserWaiting && s.UserWaitingMiB == o.UserWaitingMiB
	users := slices.Equal(s.Users, o.Users) && slices.EqualFunc(s.Groups, o.Groups, Group.Equal)
	history := s.HistoryRetentionMs == o.HistoryRetentionMs && s.HistoryMaxRecords == o.HistoryMaxRecords &&
		s.HistoryServerURL == o.HistoryServerURL
	jobs := s.TimeZone == o.TimeZone && s.SparkOverhead == o.SparkOverhead &&
		maps.Equal(s.SparkDefaults, o.SparkDefaults)
	scheduling := order && placement && drivers && delays
	tenants := limits && users && slices.Equal(s.Identities, o.Identities)
	return scheduling && tenants && history && jobs
}

// Setting names, as used in the CLI and in log commands.
const (
	SettingSpreadOutApps         = "spread_out_apps"
	SettingWorkerSelectionPolicy = "worker_selection_policy"
	SettingDefaultCores          = "default_cores"
	SettingSpreadOutDrivers      = "spread_out_drivers"
	SettingMaxDrivers            = "max_drivers"
	SettingDriverShare           = "driver_share"
	SettingDriverHeadroom        = "driver_headroom"
	SettingKillGrace             = "kill_grace"
	SettingUserCores             = "user_cores"
	SettingUserMemory            = "user_memory"
	SettingUserWaiting           = "user_waiting"
	SettingUserWaitingSize       = "user_waiting_size"
	SettingPolicy                = "policy"
	SettingPreemptAfter          = "preempt_after"
	SettingPreemptGrace          = "preempt_grace"
	SettingSparkOverhead         = "spark_memory_overhead"
	SettingTimeZone              = "time_zone"
	SettingHistoryRetention      = "history_retention"
	SettingHistoryMaxRecords     = "history_max_records"
	SettingHistoryServerURL      = "history_server_url"
)

// SettingNames lists the settings in the order in which they are shown.
func SettingNames() []string {
	return []string{
		SettingPolicy, SettingPreemptAfter, SettingPreemptGrace, SettingSparkOverhead, SettingTimeZone,
		SettingSpreadOutApps, SettingWorkerSelectionPolicy, SettingDefaultCores,
		SettingSpreadOutDrivers, SettingMaxDrivers, SettingDriverShare, SettingDriverHeadroom, SettingKillGrace,
		SettingUserCores, SettingUserMemory, SettingUserWaiting, SettingUserWaitingSize,
		SettingHistoryRetention, SettingHistoryMaxRecords, SettingHistoryServerURL,
	}
}

// ErrUnknownSetting is returned for a name that is not in SettingNames.
var ErrUnknownSetting = errors.New("unknown setting")

// Set parses value into the named setting, which may be a QueueSetting, a UserSetting, a GroupSetting
// or a Spark property.
// It reads the fixed syntax of the Raft log; use SetTyped for what a user has typed.
// Errors wrap ErrInvalid or ErrUnknownSetting. Call Validate to check ranges.
func (s *Settings) Set(name, value string) error {
	var err error
	switch name {
	case SettingSpreadOutApps:
		err = setBool(&s.SpreadOutApps, value)
	case SettingWorkerSelectionPolicy:
		s.WorkerSelectionPolicy = SelectionPolicy(value)
	case SettingDefaultCores:
		err = setInt(&s.DefaultCores, value)
	case SettingSpreadOutDrivers:
		err = setBool(&s.SpreadOutDrivers, value)
	case SettingMaxDrivers:
		err = setInt(&s.MaxDrivers, value)
	case SettingDriverShare:
		var milli int
		milli, err = parseLoggedShare(value)
		if err == nil {
			s.DriverShareMilli = milli
		}
	case SettingDriverHeadroom:
		err = setBool(&s.DriverHeadroom, value)
	case SettingKillGrace:
		err = setMs(&s.KillGraceMs, value)
	case SettingUserCores:
		err = setInt(&s.UserCores, value)
	case SettingUserMemory:
		err = setMemory(&s.UserMemoryMiB, value)
	case SettingUserWaiting:
		err = setInt(&s.UserWaiting, value)
	case SettingUserWaitingSize:
		err = setMemory(&s.UserWaitingMiB, value)
	case SettingPolicy:
		s.Policy = SchedulingPolicy(value)
	case SettingSparkOverhead:
		s.SparkOverhead = value
	case SettingPreemptAfter:
		err = setMs(&s.PreemptAfterMs, value)
	case SettingPreemptGrace:
		err = setMs(&s.PreemptGraceMs, value)
	case SettingHistoryRetention:
		err = setMs(&s.HistoryRetentionMs, value)
	case SettingHistoryMaxRecords:
		err = setInt(&s.HistoryMaxRecords, value)
	case SettingHistoryServerURL:
		s.HistoryServerURL = value
	case SettingTimeZone:
		err = setZone(&s.TimeZone, value)
	default:
		var known bool
		known, err = s.setOption(name, value)
		if !known {
			return fmt.Errorf("%w %q: must be queue.NAME.OPTION, user.NAME.OPTION, spark.PROPERTY or one of %v",
				ErrUnknownSetting, name, SettingNames())
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Get formats the named setting in the syntax of Set. It returns "" for an unknown name.
func (s Settings) Get(name string) string {
	switch name {
	case SettingSpreadOutApps:
		return strconv.FormatBool(s.SpreadOutApps)
	case SettingWorkerSelectionPolicy:
		return string(s.WorkerSelectionPolicy)
	case SettingDefaultCores:
		return strconv.Itoa(s.DefaultCores)
	case SettingSpreadOutDrivers:
		return strconv.FormatBool(s.SpreadOutDrivers)
	case SettingMaxDrivers:
		return strconv.Itoa(s.MaxDrivers)
	case SettingDriverShare:
		return FormatShare(s.DriverShareMilli)
	case SettingDriverHeadroom:
		return strconv.FormatBool(s.DriverHeadroom)
	case SettingKillGrace:
		return FormatMs(s.KillGraceMs)
	case SettingUserCores:
		return strconv.Itoa(s.UserCores)
	case SettingUserMemory:
		return FormatMemory(s.UserMemoryMiB)
	case SettingUserWaiting:
		return strconv.Itoa(s.UserWaiting)
	case SettingUserWaitingSize:
		return FormatMemory(s.UserWaitingMiB)
	case SettingPolicy:
		return string(s.Policy)
	case SettingSparkOverhead:
		return cmp.Or(s.SparkOverhead, OverheadAuto)
	case SettingPreemptAfter:
		return FormatMs(s.PreemptAfterMs)
	case SettingPreemptGrace:
		return FormatMs(s.PreemptGraceMs)
	case SettingHistoryRetention:
		return FormatMs(s.HistoryRetentionMs)
	case SettingHistoryMaxRecords:
		return strconv.Itoa(s.HistoryMaxRecords)
	case SettingHistoryServerURL:
		return s.HistoryServerURL
	case SettingTimeZone:
		return s.TimeZone
	}
	return ""
}

// MaxSparkDefaultsBytes bounds the names and values of Settings.SparkDefaults, which each Spark driver copies.
const MaxSparkDefaultsBytes = 32 << 10

// setSparkDefault removes the property if value is empty.
func (s *Settings) setSparkDefault(name, value string) error {
	if !propertyName.MatchString(name) {
		return fmt.Errorf("%w: a property's name must have only letters, digits, '.', '-' and '_'", ErrInvalid)
	}
	next := map[string]string{}
	maps.Copy(next, s.SparkDefaults)
	next[name] = value
	if value == "" {
		delete(next, name)
	}
	s.SparkDefaults = next
	return nil
}

func (s Settings) validateSparkDefaults() error {
	size := 0
	for name, value := range s.SparkDefaults {
		size += len(name) + len(value)
	}
	if size > MaxSparkDefaultsBytes {
		return fmt.Errorf("%w: the Spark defaults take %d bytes, and the limit is %d: remove some",
			ErrInvalid, size, MaxSparkDefaultsBytes)
	}
	return nil
}

// setZone checks only the form of a name. The leader looks it up, because masters may know different zones.
func setZone(p *string, value string) error {
	if !zoneName.MatchString(value) {
		return fmt.Errorf("%w: %.64q: must be like Europe/Berlin", ErrInvalid, value)
	}
	*p = value
	return nil
}

func setBool(p *bool, value string) error {
	b, err := strconv.ParseBool(value)
	if err != nil {
		return fmt.Errorf("%w: %q: must be true or false", ErrInvalid, value)
	}
	*p = b
	return nil
}

func setInt(p *int, value string) error {
	n, err := strconv.Atoi(value)
	if err != nil {
		return fmt.Errorf("%w: %q: must be a number", ErrInvalid, value)
	}
	*p = n
	return nil
}

func setMs(p *int64, value string) error {
	d, err := parseLoggedDuration(value)
	if err != nil {
		return fmt.Errorf("%w: %q: %w", ErrInvalid, value, err)
	}
	*p = d.Milliseconds()
	return nil
}

func setMemory(p *int64, value string) error {
	mib, err := parseMemory(value, loggedUnits)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	*p = mib
	return nil
}
