//go:build linux

package workerd

import (
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	// MaxStopTime bounds a graceful stop, whatever the kill grace of the executors.
	MaxStopTime = model.MaxKillGraceMs*time.Millisecond + stopMargin
	// stopMargin is the time that a stopping worker has after the longest kill grace, to report the
	// exits and leave the cluster.
	stopMargin = 10 * time.Second
	// defaultGrace is the kill grace of processes that have none of their own.
	defaultGrace = model.DefaultKillGraceMs * time.Millisecond
)

const (
	maxStartsInFlight = 16
	maxQueuedRequests = 1024 // leader requests waiting for the agent
	maxBatch          = 256  // calls and requests that share one journal write

	// The worker exits if its supervisor crashes more often than this without starting a process.
	maxSupervisorRestarts   = 3
	supervisorRestartWindow = 10 * time.Minute

	// The control socket's timeout in package admin must cover the sum of these two.
	handoverTimeout       = 15 * time.Second
	supervisorCallTimeout = 20 * time.Second

	idleWake              = time.Minute          // of the event loop, if nothing is due
	supervisorPoll        = 5 * time.Millisecond // while waiting for the supervisor to exit
	orphanTimeout         = 20 * time.Second     // to kill the processes that a crash has left
	gossipLeaveTimeout    = 3 * time.Second      // to leave the gossip pool
	leaderlessStopTimeout = 5 * time.Second      // how long a stopping worker waits for a session
	slowStart             = 2 * time.Second      // after this, a start no longer counts against maxStartsInFlight
	stallThreshold        = time.Second          // a slower batch or journal sync blocks the session

	// driverDialTimeout allows for two lost SYN packets, which Linux resends after 1 s and 3 s.
	driverDialTimeout = 3500 * time.Millisecond

	// progressInterval fits several times into model.LaunchingMs.
	progressInterval = 15 * time.Second
	// killPollInterval is how often a waiting launch checks whether it has been killed.
	killPollInterval = 200 * time.Millisecond
)
