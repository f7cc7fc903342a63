package gateway

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// makeStock applies sparkconf.Stock to an application.
func makeStock(spec *model.JobSpec) {
	spec.Command.Env = append(spec.Command.Env, sparkconf.StockEnv)
	spec.Spark.Sizing = sparkconf.StockClientNotice
}

// isStockByDefault reports whether the cluster's default of sparkconf.Stock applies to a registration, which is so
// for a plain spark-submit. A driver that Hearth has prepared keeps the default that it was prepared with, because
// its plugin may need Hearth's classes in the executors. credential is the driver's attempt or token, or empty.
func (g *Gateway) isStockByDefault(m message.RegisterApplication, credential string) bool {
	_, decided := m.Command.Env[sparkconf.StockVar]
	prepared := model.IsDriver(model.JobID(credential)) || m.Command.Env[sizing.Variable] != ""
	return !decided && !prepared && sparkconf.IsStock(g.cfg.Drivers.Defaults())
}
