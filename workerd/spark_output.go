//go:build linux

package workerd

import (
	"context"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/workdir"
)

// locateDriver prepares for a Spark executor that writes output to a local path, which its driver must then find.
func (l *launching) locateDriver(context.Context) error {
	if l.request.Spec.Kind != model.KindSpark || !l.driverAddr.IsValid() {
		return nil
	}
	if driver := l.driverAddr.Addr(); driver.IsLoopback() || driver == l.ownAddr.Addr() {
		workdir.ShareDriversTemps(&l.start, l.driverAddr)
	}
	return nil
}
