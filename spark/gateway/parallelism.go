package gateway

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
)

const (
	// minRecountInterval is how soon a driver on a small cluster learns of a new worker or limit.
	minRecountInterval = 2 * time.Second
	// recountPause is about 50 times what it costs to count one worker or driver for one application. On a large
	// cluster it stretches the interval, so that all counts together take a bounded share of the master's CPU time.
	recountPause = 20 * time.Microsecond
	// replicaPoll is the interval between checks for an application that the local replica does not have yet.
	replicaPoll = 50 * time.Millisecond
)

// missingPluginHint is for a driver that has Hearth's default of dynamic allocation without Allocation.java.
const missingPluginHint = "; but this driver has not loaded Hearth's plugin, so barrier stages fail and work that " +
	"names no number of partitions stays on one executor: set " + sizing.DynamicProperty + "=false, or run " +
	"`hearth spark properties` on this machine and set neither spark.driver.defaultJavaOptions nor " +
	"spark.plugins.defaultList yourself"

// takesParallelism reports whether an application's driver has jvm.ParallelismEndpoint.
func takesParallelism(spec model.JobSpec) bool {
	return slices.Contains(spec.Spark.JavaOpts, "-D"+jvm.ParallelismProperty+"=true")
}

// parallelism keeps a driver informed of the cores that its application may get. With dynamic allocation, Spark
// would otherwise split its work only for the executors that it has, and so never ask for more.
type parallelism struct {
	l    *link
	c    *conn
	sent int              // the latest count that the driver got from this master, or notSent
	due  <-chan time.Time // fires when update should be called again
}

const notSent = -1

// start tells the driver the count, whatever another master may have told it.
func (p *parallelism) start() {
	p.sent = notSent
	p.update()
}

// update counts the cores, and tells the driver if they have changed.
func (p *parallelism) update() {
	g := p.l.g
	if !takesParallelism(p.l.spec) {
		return
	}
	a, ok := g.cfg.App(p.l.id)
	if !ok { // this replica has yet to apply the registration
		p.due = time.After(replicaPoll)
		return
	}
	site := g.cfg.Site(a.Tenant())
	if cores := site.AttainableCores(a.Spec); cores != p.sent {
		p.sent = cores
		p.c.write(frame.Frame{Type: frame.OneWay, Body: p.c.envelope(jvm.ParallelismEndpoint, message.Integer(cores))})
	}
	apps := g.countLinks()
	p.due = time.After(max(minRecountInterval, time.Duration(apps*(len(site.Workers)+apps))*recountPause))
}
