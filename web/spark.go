package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// These types mirror Spark Standalone's /json (JsonProtocol, 3.3 to 4.x), so that existing
// monitoring works. Hearth's views are embedded; Spark's fields win on name conflicts.

type sparkMaster struct {
	api.ClusterView

	URL              string                     `json:"url"`
	Workers          []sparkWorker              `json:"workers"`
	AliveWorkers     int                        `json:"aliveworkers"`
	Cores            int                        `json:"cores"` // core and memory totals count ALIVE workers only
	CoresUsed        int                        `json:"coresused"`
	Memory           int64                      `json:"memory"`
	MemoryUsed       int64                      `json:"memoryused"`
	Resources        []map[string]sparkResource `json:"resources"` // one object for each alive worker
	ResourcesUsed    []map[string]sparkResource `json:"resourcesused"`
	ActiveApps       []sparkApp                 `json:"activeapps"`
	CompletedApps    []sparkApp                 `json:"completedapps"`
	ActiveDrivers    []sparkDriver              `json:"activedrivers"`
	CompletedDrivers []sparkDriver              `json:"completeddrivers"`
	Status           string                     `json:"status"`
	// Omitted counts, by field, the applications and drivers beyond api.MaxPageBytes. Spark's clients read no pages.
	Omitted map[string]int `json:"omitted"`
}

type sparkResource struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
}

type sparkRequirement struct {
	Name   string `json:"name"`
	Amount int    `json:"amount"`
}

type sparkWorker struct {
	api.WorkerView

	Host          string                   `json:"host"`
	Port          int                      `json:"port"`
	WebUIAddress  string                   `json:"webuiaddress"`
	CoresUsed     int                      `json:"coresused"`
	CoresFree     int                      `json:"coresfree"`
	Memory        int64                    `json:"memory"`
	MemoryUsed    int64                    `json:"memoryused"`
	MemoryFree    int64                    `json:"memoryfree"`
	Resources     map[string]sparkResource `json:"resources"`
	ResourcesUsed map[string]sparkResource `json:"resourcesused"`
	ResourcesFree map[string]sparkResource `json:"resourcesfree"`
	State         string                   `json:"state"`
	LastHeartbeat int64                    `json:"lastheartbeat"`
}

type sparkApp struct {
	ID                   model.JobID        `json:"id"`
	StartTime            int64              `json:"starttime"`
	Name                 string             `json:"name"`
	Cores                int                `json:"cores"`
	User                 string             `json:"user"`
	MemoryPerExecutor    int64              `json:"memoryperexecutor"`
	MemoryPerSlave       int64              `json:"memoryperslave"`
	ResourcesPerExecutor []sparkRequirement `json:"resourcesperexecutor"`
	ResourcesPerSlave    []sparkRequirement `json:"resourcesperslave"`
	SubmitDate           string             `json:"submitdate"`
	State                string             `json:"state"`
	Duration             int64              `json:"duration"`
}

// sparkDriver is a cluster-mode driver. Spark encodes its starttime as a string.
type sparkDriver struct {
	ID         model.JobID        `json:"id"`
	StartTime  string             `json:"starttime"` // submission time in Unix milliseconds
	State      string             `json:"state"`
	Cores      int                `json:"cores"`
	Memory     int64              `json:"memory"`
	Resources  []sparkRequirement `json:"resources"`
	SubmitDate string             `json:"submitdate"`
	Worker     string             `json:"worker"` // "None" without one
	MainClass  string             `json:"mainclass"`
}

// sparkJSON serves /json, /json/<field> and /json/clusterutilization.
func (h *Handler) sparkJSON(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	field := r.PathValue("field")
	if field == "clusterutilization" {
		return writeJSON(w, utilization(s))
	}
	view := sparkView(s, h.cfg.Secure)
	view.addWork(s, readerOf(r))
	if h.cfg.SparkAddr != "" {
		view.URL = "spark://" + h.cfg.SparkAddr
	}
	if field == "" {
		return writeJSON(w, view)
	}
	data, err := json.Marshal(view)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	var whole map[string]json.RawMessage
	if err := json.Unmarshal(data, &whole); err != nil {
		return fmt.Errorf("select field %q: %w", trim(field, maxQuery), err)
	}
	part, ok := whole[field]
	switch {
	case !ok:
		return writeJSON(w, map[string]string{field: ""})
	case view.Omitted[field] > 0:
		return writeJSON(w, map[string]any{field: part, "omitted": map[string]int{field: view.Omitted[field]}})
	}
	return writeJSON(w, map[string]json.RawMessage{field: part})
}

// sparkView leaves the applications and drivers to addWork.
func sparkView(s *Snapshot, secure bool) sparkMaster {
	c := s.Cluster
	v := sparkMaster{
		URL: "hearth://" + localAddr(c), Status: "STANDBY",
		Workers: []sparkWorker{}, Resources: []map[string]sparkResource{}, ResourcesUsed: []map[string]sparkResource{},
	}
	if c.Staleness.Leader == c.Staleness.Master {
		v.Status = "ALIVE"
	}
	for _, x := range c.Workers {
		w := sparkWorkerOf(x, s.Taken, secure)
		v.Workers = append(v.Workers, w)
		if x.State != model.WorkerAlive {
			continue
		}
		v.AliveWorkers++
		v.Cores, v.CoresUsed = v.Cores+x.Cores, v.CoresUsed+w.CoresUsed
		v.Memory, v.MemoryUsed = v.Memory+x.MemoryMiB, v.MemoryUsed+x.MemoryAllocatedMiB
		v.Resources, v.ResourcesUsed = append(v.Resources, w.Resources), append(v.ResourcesUsed, w.ResourcesUsed)
	}
	return v
}

// addWork adds the status, the applications and the drivers, without what who may not see.
func (v *sparkMaster) addWork(s *Snapshot, who api.Reader) {
	v.ClusterView, v.Omitted = s.status(who), map[string]int{}
	app := func(a *api.JobView) sparkApp { return sparkAppOf(a, s) }
	waits := func(a *api.JobView) bool { return a.State == model.JobWaiting }
	driver := func(d *api.JobView) sparkDriver { return sparkDriverOf(who.Job(*d)) }
	v.ActiveApps, v.Omitted["activeapps"] = sparkList(s.AppRecords, waits, app)
	v.CompletedApps, v.Omitted["completedapps"] = sparkList(s.EndedAppRecords, waits, app)
	v.ActiveDrivers, v.Omitted["activedrivers"] = sparkList(s.Drivers, waits, driver)
	v.CompletedDrivers, v.Omitted["completeddrivers"] = sparkList(s.EndedDrivers, waits, driver)
	maps.DeleteFunc(v.Omitted, func(_ string, n int) bool { return n == 0 })
}

// sparkList converts as much of list as fits into api.MaxPageBytes, and keeps its order. Work that waits is omitted
// first, so that a long queue cannot hide what runs.
func sparkList[T, U any](list []T, waits func(*T) bool, convert func(*T) U) (out []U, omitted int) {
	rows := map[int]U{}
	var budget api.PageBudget
	for _, waiting := range []bool{false, true} {
		for i := range list {
			if waits(&list[i]) != waiting {
				continue
			}
			row := convert(&list[i])
			if !budget.Admit(row) {
				break
			}
			rows[i] = row
		}
	}
	out = make([]U, 0, len(rows))
	for _, i := range slices.Sorted(maps.Keys(rows)) {
		out = append(out, rows[i])
	}
	return out, len(list) - len(out)
}

// localAddr returns the gRPC address of this master.
func localAddr(c api.ClusterView) string {
	for _, m := range c.Masters {
		if m.ID == c.Staleness.Master {
			return m.GRPCAddr
		}
	}
	return ""
}

// sparkWorkerOf converts a worker. Heartbeat times are not replicated, so connected workers report
// now as their last heartbeat.
//
// Clients of Standalone subtract coresused from cores, so coresused leaves out the overbooked cores. The field
// cores_allocated includes them.
func sparkWorkerOf(x api.WorkerView, now time.Time, secure bool) sparkWorker {
	_, port, _ := net.SplitHostPort(x.GRPCAddr)
	coresUsed := x.CoresAllocated - x.CoresOverbooked()
	w := sparkWorker{
		WorkerView: x, Host: model.SparkHost(x.GRPCAddr), WebUIAddress: string(uiURL(x.HTTPAddr, secure)),
		CoresUsed: coresUsed, CoresFree: x.Cores - coresUsed,
		Memory: x.MemoryMiB, MemoryUsed: x.MemoryAllocatedMiB, MemoryFree: x.MemoryMiB - x.MemoryAllocatedMiB,
		Resources: sparkResources(x.Resources, nil), ResourcesUsed: sparkResources(x.ResourcesAllocated, nil),
		ResourcesFree: sparkResources(x.Resources, x.ResourcesAllocated),
		State:         string(x.State), LastHeartbeat: milli(x.RegisteredWall),
	}
	w.Port, _ = strconv.Atoi(port) // 0 if not numeric
	switch x.State {
	case model.WorkerAlive:
		w.LastHeartbeat = now.UnixMilli()
	case model.WorkerUnreachable, model.WorkerRestarting:
		w.State = "UNKNOWN"
	case model.WorkerDraining, model.WorkerDrained:
		w.State, w.LastHeartbeat = "DECOMMISSIONED", now.UnixMilli()
	case model.WorkerLeft:
		w.State = "DEAD"
	case model.WorkerDead:
	}
	return w
}

func sparkResources(r, without map[string][]string) map[string]sparkResource {
	out := make(map[string]sparkResource, len(r))
	for name, addresses := range r {
		used := make(map[string]bool)
		for _, a := range without[name] {
			used[a] = true
		}
		left := []string{}
		for _, a := range addresses {
			if !used[a] {
				left = append(left, a)
			}
		}
		out[name] = sparkResource{name, left}
	}
	return out
}

func sparkAppOf(a *api.JobView, s *Snapshot) sparkApp {
	begun, end := milli(a.SubmittedAt), milli(a.EndedAt)
	if end == 0 {
		end = s.Taken.UnixMilli()
	}
	resources := sparkRequirements(s.ExecutorResources[a.ID])
	return sparkApp{
		ID: a.ID, StartTime: begun, Name: a.Name, Cores: a.Cores, User: a.User,
		MemoryPerExecutor: a.MemoryMiB, MemoryPerSlave: a.MemoryMiB,
		ResourcesPerExecutor: resources, ResourcesPerSlave: resources,
		SubmitDate: sparkDate(begun), Duration: max(0, end-begun),
		State: string(cmp.Or(s.SparkStates[a.ID], a.State)),
	}
}

// sparkDriverOf converts a driver. Spark has no KILLING state, so it maps to RUNNING. A driver
// waiting for a relaunch has no worker.
func sparkDriverOf(job api.JobView) sparkDriver {
	d, state, begun := job.Driver, driverstate.OfView(&job), milli(job.SubmittedAt)
	x := sparkDriver{
		ID: job.ID, StartTime: strconv.FormatInt(begun, 10), State: string(state),
		Cores: d.Cores, Memory: d.MemoryMiB,
		Resources: sparkRequirements(d.Resources), SubmitDate: sparkDate(begun),
		Worker: "None", MainClass: d.MainClass,
	}
	if state == driverstate.Killing {
		x.State = string(driverstate.Running)
	}
	if d.Worker != "" && !state.Queued() {
		x.Worker = string(d.Worker)
	}
	return x
}

func sparkRequirements(amounts map[string]int) []sparkRequirement {
	out := []sparkRequirement{}
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		out = append(out, sparkRequirement{name, amounts[name]})
	}
	return out
}

// sparkDate formats a time like Java's Date.toString, in UTC. It returns "" for zero.
func sparkDate(milli int64) string {
	if milli == 0 {
		return ""
	}
	return time.UnixMilli(milli).UTC().Format("Mon Jan 02 15:04:05 UTC 2006")
}

func milli(at string) int64 {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return 0
	}
	return t.UnixMilli()
}

// sparkUtilization is the response of /json/clusterutilization. It counts ALIVE workers and reports
// 100% if there are none.
type sparkUtilization struct {
	WaitingDrivers    int   `json:"waitingDrivers"`
	Cores             int   `json:"cores"`
	CoresUsed         int   `json:"coresused"`
	CoresUtilization  int   `json:"coresutilization"`
	Memory            int64 `json:"memory"`
	MemoryUsed        int64 `json:"memoryused"`
	MemoryUtilization int   `json:"memoryutilization"`
}

func utilization(s *Snapshot) sparkUtilization {
	v := sparkView(s, false)
	u := sparkUtilization{
		WaitingDrivers: s.Totals().Waiting, Cores: v.Cores, CoresUsed: v.CoresUsed,
		CoresUtilization: 100, Memory: v.Memory, MemoryUsed: v.MemoryUsed, MemoryUtilization: 100,
	}
	if u.Cores > 0 {
		u.CoresUtilization = 100 * u.CoresUsed / u.Cores
	}
	if u.Memory > 0 {
		u.MemoryUtilization = int(100 * u.MemoryUsed / u.Memory)
	}
	return u
}

// sparkAppPage serves a job's page at Spark's path, /app/?appId=ID. It links to the UI of exactly that application,
// because monitoring tools look for it there.
func (h *Handler) sparkAppPage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	id := r.URL.Query().Get("appId")
	b, err := h.jobBodyOf(r, s, id)
	if err != nil {
		return err
	}
	b.SparkPath = true
	for _, records := range [][]api.JobView{s.AppRecords, s.EndedAppRecords} {
		if i := slices.IndexFunc(records, func(a api.JobView) bool { return string(a.ID) == id }); i >= 0 {
			b.UI = readerOf(r).Job(records[i])
		}
	}
	h.showJob(w, r, s, b)
	return nil
}

// sparkMetrics serves the gauges of Spark's MasterSource in the format of its MetricsServlet.
func (h *Handler) sparkMetrics(w http.ResponseWriter, _ *http.Request, s *Snapshot) error {
	type gauge struct {
		Value int `json:"value"`
	}
	t, none := s.Totals(), struct{}{}
	return writeJSON(w, map[string]any{
		"version": "4.0.0", // of the Dropwizard format
		"gauges": map[string]gauge{
			"master.workers":      {len(s.Cluster.Workers)},
			"master.aliveWorkers": {t.Workers[model.WorkerAlive]},
			"master.apps":         {len(s.AppRecords)},
			"master.waitingApps":  {t.Apps[model.JobWaiting]},
		},
		"counters": none, "histograms": none, "meters": none, "timers": none,
	})
}
