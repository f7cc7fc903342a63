package cluster

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// SettingsView is the output of `hearth settings get -o json`.
type SettingsView struct {
	Version               int                    `json:"version"`
	SpreadOutApps         bool                   `json:"spread_out_apps"`
	WorkerSelectionPolicy model.SelectionPolicy  `json:"worker_selection_policy"`
	DefaultCores          int                    `json:"default_cores"`
	SpreadOutDrivers      bool                   `json:"spread_out_drivers"`
	MaxDrivers            int                    `json:"max_drivers"`
	DriverShare           float64                `json:"driver_share"`
	DriverHeadroom        bool                   `json:"driver_headroom"`
	KillGraceMs           int64                  `json:"kill_grace_ms"`
	Policy                model.SchedulingPolicy `json:"policy"`
	PreemptAfterMs        int64                  `json:"preempt_after_ms"`
	PreemptGraceMs        int64                  `json:"preempt_grace_ms"`
	SparkOverhead         string                 `json:"spark_memory_overhead"`
	TimeZone              string                 `json:"time_zone"`
	UserCores             int                    `json:"user_cores"`
	UserMemoryMiB         int64                  `json:"user_memory_mib"`
	UserWaiting           int                    `json:"user_waiting"`
	UserWaitingMiB        int64                  `json:"user_waiting_size_mib"`
	Users                 []UserLimitView        `json:"users"`
	HistoryRetentionMs    int64                  `json:"history_retention_ms"`
	HistoryMaxRecords     int                    `json:"history_max_records"`
	HistoryServerURL      string                 `json:"history_server_url"`
	SparkDefaults         map[string]string      `json:"spark_defaults"`
}

// UserLimitView holds the effective limits of a user who has limits of their own.
type UserLimitView struct {
	Name         string `json:"name"`
	MaxCores     int    `json:"max_cores"`
	MaxMemoryMiB int64  `json:"max_memory_mib"`
}

// SettingView is the output of `hearth settings get NAME -o json`.
type SettingView struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	Value   string `json:"value"`
}

// settingRow is a row of the table or the CSV of `hearth settings get`.
type settingRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// SettingsSetView is the output of `hearth settings set -o json`.
type SettingsSetView struct {
	Version int               `json:"version"`
	Set     map[string]string `json:"set"`
}

func settingsOf(v model.Settings) SettingsView {
	out := SettingsView{
		Version:               api.ViewVersion,
		SpreadOutApps:         v.SpreadOutApps,
		WorkerSelectionPolicy: v.WorkerSelectionPolicy,
		DefaultCores:          v.DefaultCores,
		SpreadOutDrivers:      v.SpreadOutDrivers,
		MaxDrivers:            v.MaxDrivers,
		DriverShare:           float64(v.DriverShareMilli) / 1000,
		DriverHeadroom:        v.DriverHeadroom,
		KillGraceMs:           v.KillGraceMs,
		Policy:                v.Policy,
		PreemptAfterMs:        v.PreemptAfterMs,
		PreemptGraceMs:        v.PreemptGraceMs,
		SparkOverhead:         v.Get(model.SettingSparkOverhead),
		TimeZone:              v.TimeZone,
		UserCores:             v.UserCores,
		UserMemoryMiB:         v.UserMemoryMiB,
		UserWaiting:           v.UserWaiting,
		UserWaitingMiB:        v.UserWaitingMiB,
		Users:                 make([]UserLimitView, 0, len(v.Users)),
		HistoryRetentionMs:    v.HistoryRetentionMs,
		HistoryMaxRecords:     v.HistoryMaxRecords,
		HistoryServerURL:      v.HistoryServerURL,
		SparkDefaults:         map[string]string{},
	}
	maps.Copy(out.SparkDefaults, v.SparkDefaults)
	for _, u := range v.Users {
		limit := v.UserLimit(u.Name)
		out.Users = append(out.Users, UserLimitView{u.Name, limit.Cores, limit.MemoryMiB})
	}
	return out
}

// listSettings returns the cluster's settings, the users' own limits and the Spark defaults.
func listSettings(v model.Settings) (list []settingRow) {
	add := func(name, value string) { list = append(list, settingRow{name, value}) }
	for _, name := range model.SettingNames() {
		add(name, v.Get(name))
	}
	for _, u := range v.Users {
		if u.MaxCores != model.Inherit {
			add(model.UserSetting(u.Name, model.OptionMaxCores), strconv.Itoa(u.MaxCores))
		}
		if u.MaxMemoryMiB != model.Inherit {
			add(model.UserSetting(u.Name, model.OptionMaxMemory), model.FormatMemory(u.MaxMemoryMiB))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.SparkDefaults)) {
		add(name, v.SparkDefaults[name])
	}
	return list
}

func settingsTable(w io.Writer, list []settingRow) error {
	t := cmdutil.NewTable(w, "SETTING", "VALUE").Shorten("VALUE")
	for _, setting := range list {
		t.Row(setting.Name, setting.Value)
	}
	return t.Flush()
}

func newSettingsGet(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get [NAME]",
		Short: "Show all cluster settings, or the value of one",
		Long: `Show all cluster settings, or the value of one. "hearth settings set --help"
explains them.`,
		Args: cobra.MaximumNArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := c.Settings(ctx)
		if err != nil {
			return nil, nil, err
		}
		list := listSettings(v)
		if len(args) > 0 {
			list = slices.DeleteFunc(list, func(row settingRow) bool { return row.Name != args[0] })
		}
		switch {
		case len(list) == 0:
			return nil, nil, fmt.Errorf("%w: setting %q; `hearth settings get` lists them all",
				model.ErrNotFound, args[0])
		case cmd.Flag("output").Value.String() == cmdutil.FormatCSV: // the JSON is no list
			return struct{ Rows []settingRow }{list}, nil, nil
		case len(args) == 0:
			return settingsOf(v), func(w io.Writer) error { return settingsTable(w, list) }, nil
		}
		return SettingView{api.ViewVersion, list[0].Name, list[0].Value}, func(w io.Writer) error {
			_, err := fmt.Fprintln(w, list[0].Value)
			return err
		}, nil
	}
	return cmdutil.ListCommand(s, cmd, call)
}

// parseAssignments accepts NAME=VALUE pairs, and a single NAME VALUE. The value of the latter must not contain "=",
// because it could then be a pair that follows a forgotten value.
func parseAssignments(args []string) (map[string]string, error) {
	if len(args) == 2 && !strings.Contains(args[0]+args[1], "=") {
		return map[string]string{args[0]: args[1]}, nil
	}
	return cmdutil.ParseSettings(args)
}

// settingsToSet returns the settings in the arguments, over those in a properties file unless file is empty.
func settingsToSet(stderr io.Writer, file string, args []string) (map[string]string, error) {
	given, err := parseAssignments(args)
	switch {
	case err != nil:
		return nil, err
	case file == "" && len(args) == 0:
		return nil, cmdutil.Usagef("takes NAME=VALUE arguments, or --properties-file")
	case file == "":
		return given, nil
	}
	values, err := sparkconf.ReadFile(file)
	if err != nil {
		return nil, cmdutil.Usagef("--properties-file: %v", err)
	}
	for _, warning := range sparkconf.FileWarnings(values) {
		_, _ = fmt.Fprintln(stderr, "hearth: warning: "+warning)
	}
	if len(values) == 0 {
		return nil, cmdutil.Usagef("--properties-file %s: it has no settings; write one NAME VALUE per line", file)
	}
	maps.Copy(values, given)
	return values, nil
}

const settingsHelp = `Change cluster settings atomically. For limits, 0 means unlimited. To
configure queues, use "hearth queue set".

  policy                   fifo (submission order) or fair (share by queue and
                           by user, and preempt)
  preempt_after            how long work waits before policy=fair preempts for
                           it; Spark jobs of equal priority first share busy
                           cores for 12 times as long; 0 disables both
  preempt_grace            how long a preempted executor has to exit; a paused
                           Spark executor first gets 60 times as long to finish
                           its tasks, but at most 10m
  spark_memory_overhead    allocate Spark's memory overhead besides its heap: on,
                           off, or auto (on with policy=fair)
  time_zone                time zone of new jobs and schedules that choose none,
                           such as Europe/Berlin; if empty, a job has the zone
                           of its worker, and a schedule has UTC
  spread_out_apps          spread executors (true) or pack them (false)
  worker_selection_policy  CORES_FREE_DESC, CORES_FREE_ASC, MEMORY_FREE_DESC,
                           MEMORY_FREE_ASC or WORKER_ID
  default_cores            core limit of applications that set none
  user_cores               core limit per user, for executors and drivers
  user_memory              memory limit per user, such as 64g
  user.NAME.max_cores      one user's core limit; "default" restores user_cores
  user.NAME.max_memory     one user's memory limit, or "default"
  user_waiting             limit on a user's waiting applications and drivers
  user_waiting_size        limit on the size of a user's active jobs
  spread_out_drivers       place drivers round-robin (true) or first-fit
  max_drivers              limit on concurrent drivers
  driver_share             fraction of all cores that drivers may use, 0 to 1
  driver_headroom          hold back drivers that would leave no room for Spark
                           executors (true) or start them (false)
  kill_grace               time between SIGTERM and SIGKILL for jobs that
                           set none, up to 10m
  history_retention        how long the history keeps a record, such as 30d
  history_max_records      limit on the records in the history
  history_server_url       address of Spark's History Server, to which finished
                           Spark applications link; empty for none
  spark.PROPERTY           default of a Spark property for all users; empty
                           removes it`

// NewSettings returns the `hearth settings` command.
func NewSettings(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show or change users' limits, the scheduling policy and Spark defaults",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	set := &cobra.Command{
		Use:   "set [NAME=VALUE...]",
		Short: "Change cluster settings",
		Long:  settingsHelp,
		Example: "  hearth settings set spread_out_apps=false default_cores=8\n" +
			"  hearth settings set policy=fair user_cores=16 user.alice.max_cores=64\n" +
			"  hearth settings set time_zone=UTC spark.executor.memory=4g\n" +
			"  hearth settings set --properties-file lake.conf",
	}
	file := set.Flags().String("properties-file", "", "read settings from a `FILE` like spark-defaults.conf; "+
		"arguments override it, and settings that it omits stay as they are")
	var values map[string]string
	set.Args = func(_ *cobra.Command, args []string) (err error) {
		values, err = settingsToSet(s.Err, *file, args)
		return err
	}
	set = cmdutil.ClientCommand(s, set, func(
		ctx context.Context, c *cmdutil.Session, _ []string,
	) (any, func(io.Writer) error, error) {
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, err
		}
		v := SettingsSetView{Version: api.ViewVersion, Set: values}
		return v, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "set %s\n", strings.Join(slices.Sorted(maps.Keys(values)), ", "))
			return err
		}, nil
	})
	cmd.AddCommand(newSettingsGet(s), set)
	return cmd
}
