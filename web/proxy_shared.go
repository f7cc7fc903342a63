package web

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/model"
)

// sharedTabs are the tabs of Spark's UI that a group may read. Plugins and new releases add others, so all others
// are denied. These are known to show passwords:
//
//   - Environment, and the event log that contains it
//   - thread dumps and heap histograms
//   - Connect and JDBC/ODBC Server, which quote each request with its options
//
// Spark Connect also quotes requests in its jobs and stages. Hearth's servers turn that off.
const sharedTabs = `/jobs(/job)?|/stages(/stage|/pool)?|/storage(/rdd)?|/executors|/SQL(/execution)?|` +
	`/StreamingQuery(/statistics)?|/streaming(/batch)?`

// sharedResources are the REST resources of an application that sharedTabs load or show. There is no wildcard for
// names, because Spark can take the segment before one for an attempt's ID.
const sharedResources = `/(all)?executors|/allmiscellaneousprocess|/(jobs|sql|storage/rdd)(/\d+)?|/sql/sqlTable|` +
	`/stages(/\d+)*(/taskSummary|/taskList|/taskTable)?|/streaming(/statistics|/receivers|/batches|/operations|/\d+)+`

// sharedPages matches all paths of Spark's UI and History Server that a group may read.
var sharedPages = regexp.MustCompile(`^(/history/[\w-]+(/\d+)?)?(` + strings.Join([]string{
	sharedTabs,
	`/static(/\w[\w.-]*)+`,
	`/metrics(/json|/prometheus|/executors/prometheus)`,
	`/api/v1/version`, `/api/v1/applications(/[\w-]+(/\d+)?(` + sharedResources + `)?)?`,
}, "|") + `)?/?$`)

// checkSharedPage restricts a proxied request to sharedPages, unless it is from the owner or an operator.
func (h *Handler) checkSharedPage(r *http.Request) error {
	if sharedPages.MatchString(strings.TrimPrefix("/"+r.PathValue("path"), "/history/"+r.PathValue("id"))) {
		return nil
	}
	app, err := findCaughtUp(h, r, r.PathValue("id"), h.record)
	who := readerOf(r)
	if err != nil || who.Owns(app.Ownership()) {
		return err
	}
	err = fmt.Errorf("%w: only the owner (%q) and operators may open this page, because it can show secrets: "+
		"a group can open Jobs, Stages, Storage, Executors, SQL and the streaming tabs", model.ErrRejected, app.User)
	h.auditRefusal(r, "read Spark UI", r.PathValue("id"), err)
	return err
}
