package web

import (
	"time"

	"github.com/hearthd/hearth/security/limit"
)

// Limits of one HTTP server.
const (
	// PageRows and MaxPageRows are the default and maximum page sizes.
	PageRows    = 50
	MaxPageRows = 500
	// jobPageRows is the number of attempts and of applications on a job's page.
	jobPageRows = 5
	// overviewRows is the number of rows per list on the overview page. A user's waiting and ended jobs get fewer.
	overviewRows    = 5
	overviewFewRows = 3
	// overviewOtherRows is the number of other users' running jobs on that page.
	overviewOtherRows = 12
	// maxSuggestions limits the users and the queues that the filter of jobs offers.
	maxSuggestions = 200

	// maxFailures limits the failed jobs that the overview page counts.
	maxFailures = 200
	// maxUnrecorded limits the processes without a record whose logs a job's page links to.
	maxUnrecorded = 20
	// maxTrailBytes limits the tokens of earlier pages in the URL of a list.
	maxTrailBytes = 2 << 10

	// maxRequests limits concurrent requests. Others wait up to limit.MaxWait and then get a 429.
	maxRequests = 16
	// maxLogReads limits concurrent log reads.
	maxLogReads = 16
	// maxLogStreams limits concurrent requests for a whole log, which may last as long as its executor.
	maxLogStreams = 256
	// maxBodies limits the changes whose body is being read or waits for its turn.
	maxBodies = 128
	// maxActions limits concurrent changes, which wait for the leader.
	maxActions = 16
	// maxSignIns limits concurrent steps of single sign-on that wait for the provider.
	maxSignIns = 64
	// maxProxied limits concurrent requests to the UIs of Spark drivers.
	maxProxied       = 64
	maxProxiedHeader = 64 << 10
	proxyDialTimeout = 3 * time.Second
	// proxyTimeout limits a proxied request. A busy driver can take a minute for the page of a large stage.
	proxyTimeout = 2 * time.Minute
	// maxQuery is the maximum length of a filter value.
	maxQuery = 128
	// maxFormBytes is the maximum size of a posted form.
	maxFormBytes = 4 << 10
	// maxSubmitBytes leaves room for a spec of model.MaxSpecBytes with JSON escapes.
	maxSubmitBytes = 1 << 20

	// logPage and maxLogRange are the bytes per log page and per API request with a limit.
	logPage     = 64 << 10
	maxLogRange = 1 << 20
	logTimeout  = 10 * time.Second
	// maxLogRows limits a page of short lines. It exceeds hitLead, so that the page has the line that was asked for.
	maxLogRows = 2500
	// maxCountedBytes is how much of a log a page reads only to number its lines.
	maxCountedBytes = 16 << 20
	// One request of the log viewer searches findWindow bytes. Consecutive windows share findOverlap bytes at most.
	findWindow  = 8 << 20
	findOverlap = 4 << 10
	// maxFindBytes allows for maxQuery characters.
	maxFindBytes = 4 * maxQuery

	// A search of logs ends after logTimeout. It reads the ends of the logs of at most maxSearchProcesses, from the
	// latest maxSearchApps of a cluster-mode driver. A master does the work, so the bounds are lower than the CLI's.
	maxSearchBytes     = 64 << 20
	maxSearchProcesses = 200
	maxSearchApps      = 20
	// The logs of a search share maxSearchHits, but each may show minSearchHits.
	maxSearchHits = 500
	minSearchHits = 3
	// searchReads is how many of maxLogReads the search of a job takes.
	searchReads = 4
	// searchByteCost estimates the CPU time to receive and search a byte, which is not decoded or replicated.
	searchByteCost = limit.ByteCost / 4
	searchLineCost = 200 * time.Nanosecond
	// hitLead is how many bytes a log's page shows before the line that a search has found.
	hitLead = 2 << 10

	// A snapshot is cached for freshFactor times its build time, clamped to [minFresh, maxFresh].
	// Building snapshots therefore uses about 1/freshFactor of a core at most.
	freshFactor = 20
	minFresh    = 20 * time.Millisecond
	maxFresh    = time.Second

	// maxBands limits the queues or users in a stacked chart. hearth.css has as many colors.
	maxBands = 8
	// maxTimelineBars limits the executors, and the driver attempts, in a job's timeline.
	maxTimelineBars = 1000
	// maxMarks limits the marks of each kind in a job's chart, and maxMarkReason the characters of their reasons.
	maxMarks      = 40
	maxMarkReason = 160

	// wakeGap is the minimum interval at which a request that waits for a change checks the state.
	wakeGap = 500 * time.Millisecond
	// writeTimeout limits the write of a response.
	writeTimeout = 30 * time.Second
)
