//go:build linux

package workerd

import (
	"context"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/localoutput"
)

// locateDriver is the launch step for the case that a Spark executor writes output to a local path such as /tmp, where
// its driver must find it to commit it. If the driver runs on this host, the executor gets the driver's /tmp.
// Otherwise Hearth's plugin in Spark refuses such a write.
func (l *launching) locateDriver(context.Context) error {
	if l.request.Spec.Kind != model.KindSpark || !l.driverAddr.IsValid() {
		return nil
	}
	driver := l.driverAddr.Addr()
	if driver.IsLoopback() || driver == l.ownAddr.Addr() {
		localoutput.ShareDriversTemps(&l.start, l.driverAddr)
	}
	return nil
}
