package web

import (
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/static"
	"github.com/hearthd/hearth/web/widget"
)

//go:embed templates
var templateFS embed.FS

// frame is the input of the layout template.
type frame struct {
	Title string
	Nav   string // the page, or the list that it belongs to
	// Snap is nil on pages that show no cluster state.
	Snap *Snapshot
	// Bare omits navigation and live updates.
	Bare bool
	// Still keeps a page that is costly to build from refreshing itself. Only its banner stays current.
	Still bool
	// Alarms are the details that the banner adds for those who watch over the cluster.
	Alarms []attention.Item
	// Charts loads the chart library.
	Charts bool
	// Login is the user of the login cookie, or the zero value. render sets it.
	Login api.Reader
	// FormKeyHash is that of the login, so that the page can tell whether its forms would be accepted. render sets it.
	FormKeyHash string
	// Viewer is the user, however authenticated. Direct is set unless that user may be behind a load
	// balancer, and so unable to reach the addresses of daemons. render sets both.
	Viewer api.Reader
	Direct bool
	// SignOn is set if the master offers single sign-on. render sets it.
	SignOn bool
	Body   any
}

// Operator reports whether the viewer has that role.
func (f frame) Operator() bool { return f.Viewer.Role == model.RoleOperator }

// Submitter reports whether the viewer may submit jobs, and so may have secrets.
func (f frame) Submitter() bool { return f.Viewer.Role.Includes(model.RoleSubmitter) }

// InCluster reports whether the page is in the group Cluster of the navigation.
func (f frame) InCluster() bool {
	return slices.Contains([]string{"workers", "queues", "usage", "masters"}, f.Nav)
}

// OtherMasters returns the masters whose web UI the viewer can open if this one stops responding.
func (f frame) OtherMasters() []api.MasterView {
	if f.Snap == nil || !f.Direct {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.Snap.Cluster.Masters), func(m api.MasterView) bool {
		return m.ID == f.Snap.Cluster.Staleness.Master || !m.Alive || m.HTTPAddr == ""
	})
}

type errorBody struct {
	Code int
	Text string
	// Heading and Back are those of a refusedError.
	Heading, Back string
}

// render writes a page.
func (h *Handler) render(w http.ResponseWriter, r *http.Request, code int, name string, f frame) {
	if _, err := r.Cookie(cookieName(r)); err == nil {
		f.Login = readerOf(r)
		if _, hasBearer := bearerOf(r); !hasBearer {
			_, f.FormKeyHash = h.session(r)
		}
	}
	f.Viewer, f.Direct = readerOf(r), h.cfg.PublicURL == "" && !forwarded(r)
	f.SignOn = h.cfg.SignOn != nil
	if err := widget.Render(w, code, h.pages()[name], f); err != nil {
		h.cfg.Logger.Error("failed to render page", "page", name, "err", err)
	}
}

// loadPages parses one template set per page. It panics if an embedded template is invalid.
func loadPages(assets static.Files, secure, proxied bool) map[string]*template.Template {
	base := widget.Templates(assets).Funcs(functions(secure, proxied))
	base = template.Must(base.ParseFS(templateFS, "templates/frame.html", "templates/parts.html"))
	base = template.Must(base.ParseFS(templateFS, "templates/charts.html"))
	out := make(map[string]*template.Template)
	for _, name := range []string{
		"overview", "jobs", "job", "log", "search", "schedules", "schedule", "workers", "worker", "queues", "usage",
		"masters", "secrets", "users", "error", "banner", "login", "signin", "pipeline", "run",
	} {
		out[name] = template.Must(template.Must(base.Clone()).ParseFS(templateFS, "templates/"+name+".html"))
	}
	return out
}

// idOrLiteral matches an ID, or the whole of a command, path or URL, so that an ID inside one is not matched alone.
var idOrLiteral = regexp.MustCompile("`[^`]*`" + `|\bhearth [^,;:()]+|/\S+|\b(app|driver|worker)-[0-9a-f-]+`)

// replaceIDs replaces the IDs in text with their names. Commands and paths keep their IDs, because users copy them:
// in a command, a job's name would select its latest run. An ID in parentheses stays if the text has its name already.
func replaceIDs(text string, names map[string]string) string {
	return idOrLiteral.ReplaceAllStringFunc(text, func(match string) string {
		before, _, inParentheses := strings.Cut(text, "("+match+")")
		if inParentheses && slices.Contains(strings.Fields(before), names[match]) {
			return match
		}
		return cmp.Or(names[match], match)
	})
}

func functions(secure, proxied bool) template.FuncMap {
	return template.FuncMap{
		"named":     func(text any, s *Snapshot) string { return replaceIDs(fmt.Sprint(text), s.names()) },
		"phrases":   phrasesOf,
		"ago":       ago,
		"date":      date,
		"overaday":  func(at string, s *Snapshot) bool { return s.Taken.Sub(timeOr(at, s.Taken)) > 24*time.Hour },
		"lasted":    lasted,
		"duration":  func(job api.JobView, s *Snapshot) string { return span(durationOf(&job, s.Taken)) },
		"bytes":     byteSize,
		"number":    widget.Number,
		"uiurl":     func(addr string) template.URL { return uiURL(addr, secure) },
		"label":     labelText,
		"historyui": historyLink,
		"sparkui":   func(a api.JobView) string { return sparkUILink(a, proxied) },
		"short":     func(id any) string { return short(fmt.Sprint(id)) },
		"share":     widget.SharePercent,
		"limit":     quotaText,
		"isdriver":  model.IsDriver,
		"process":   processName,
		"wanted":    wanted,
		"counted":   counted,
		"amount":    amount,
		"coretime":  coreTime,
		"exits":     api.DescribeExits,
		"indexes":   model.FormatIndexes,
		"jobnote":   jobNote,
		"jobfacts":  jobFacts,
		"exitnote":  exitNote,
		"minus":     func(a, b int) int { return a - b },
		"exitcode":  model.FormatExitCode,
		"waited":    func(ms int64) string { return span(time.Duration(ms) * time.Millisecond) },

		"tone":         func(state any) string { return widget.Tone(fmt.Sprint(state)) },
		"jobbadge":     jobBadge,
		"processbadge": processBadge,
		"workerbadge":  workerBadge,
		"masterbadge":  masterBadge,
		"streambadge":  streamBadge,
		"exact":        model.FormatMs,

		"workercores":  workerCores,
		"processcores": processCores,
		"meancores":    meanCores,
		"meanmemory":   meanMemory,
		"peakmemory":   peakMemory,
		"decimal":      func(n float64, digits int) string { return strconv.FormatFloat(n, 'f', digits, 64) },
		"unmeasured":   api.UsageRow.UnmeasuredPercent,

		"attentionlink": attentionLink,
		"hostload":      hostLoad,
		"ownlabels":     func(w api.WorkerView) []string { return attention.OwnLabels(&w) },
		"workernote":    workerNote,

		"duedate":    dueDate,
		"dueclock":   dueClock,
		"duelabel":   dueLabel,
		"shortdue":   shortDue,
		"duerange":   dueRange,
		"cellpath":   cellPath,
		"look":       lookOf,
		"duein":      dueIn,
		"submission": submissionFields,
		"runmark":    runMark,
		"runsummary": runSummary,

		"join":    func(names []string) string { return strings.Join(names, ", ") },
		"pathseg": url.PathEscape,
		"ended":   exitStatus,
		"dict":    dict,
		"json": func(v any) (string, error) {
			data, err := json.Marshal(v)
			return string(safetext.JSON(data)), err
		},
		"head": func(q query, by, label, class string) map[string]any {
			return map[string]any{"q": q, "by": by, "label": label, "class": class}
		},
	}
}

// ago formats the age of a timestamp relative to the snapshot. It returns "" if at is empty.
func ago(at string, s *Snapshot) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return ""
	}
	age := s.Taken.Sub(t)
	if time.Minute <= age && age < time.Hour {
		return fmt.Sprintf("%d min ago", int(age.Minutes()))
	}
	return span(age) + " ago"
}

// date formats a timestamp with its date, in UTC like the CLI. It returns "" if at is empty.
func date(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04 UTC")
}

// lasted formats the time between two timestamps. An empty to means the snapshot time.
func lasted(from, to string, s *Snapshot) string {
	begun, err := time.Parse(time.RFC3339, from)
	if err != nil {
		return ""
	}
	end, err := time.Parse(time.RFC3339, to)
	if err != nil {
		end = s.Taken
	}
	return span(end.Sub(begun))
}

// span formats a duration with at most two units.
func span(d time.Duration) string {
	d = max(0, d)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// percent returns part/whole as a percentage clamped to [0, 100].
func percent(part, whole int64) int {
	if whole <= 0 {
		return 0
	}
	return int(min(100, max(0, part*100/whole)))
}

// byteSize formats the size of a part of a log, rounded down.
func byteSize(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return widget.Memory(n >> 20)
}

// uiURL returns the URL of the web UI at addr.
func uiURL(addr string, secure bool) template.URL {
	if addr == "" {
		return ""
	}
	u := url.URL{Scheme: "http", Host: addr, Path: "/"}
	if secure {
		u.Scheme = "https"
	}
	return template.URL(u.String()) //nolint:gosec // scheme and host are set here, and the host is escaped
}

// labelText formats a worker label. Of the labels of a Spark installation it shows only the release.
func labelText(name, value string) string {
	if version, ok := model.SparkRelease(name); ok {
		return "Spark " + version
	}
	if strings.HasPrefix(name, model.SparkLabelPrefix) {
		return ""
	}
	return name + "=" + value
}

// short abbreviates master IDs. Other IDs start with a date and would become ambiguous.
func short(id string) string {
	if kind, rest, ok := strings.Cut(id, "-"); ok && kind == "master" && len(rest) > 8 {
		return kind + "-" + rest[:8]
	}
	return id
}

// dict builds a template argument from key-value pairs.
func dict(pairs ...any) (map[string]any, error) {
	if len(pairs)%2 != 0 {
		return nil, fmt.Errorf("dict needs key-value pairs, got %d arguments", len(pairs))
	}
	out := make(map[string]any, len(pairs)/2)
	for i := 0; i < len(pairs); i += 2 {
		out[fmt.Sprint(pairs[i])] = pairs[i+1]
	}
	return out, nil
}
