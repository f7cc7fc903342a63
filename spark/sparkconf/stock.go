package sparkconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Stock is the property that turns off Hearth's changes to Spark, except for the launcher and the guard of a secured
// cluster. docs/reference/spark-changes.md lists them. It sets StockVar for the executors, because a driver sends no
// other custom properties to its master.
const (
	Stock    = ExecutorEnvPrefix + StockVar
	StockVar = "HEARTH_STOCK_SPARK"
)

// These lines tell a submitter what an application loses with Stock. Client mode has less to lose.
const (
	StockClusterNotice = stockNotice + "relative paths across hosts, check for unsent files, event log, " + stockLosses
	StockClientNotice  = stockNotice + stockLosses

	stockNotice = StockVar + " is true, so this job does without Hearth's "
	stockLosses = "executor size, dynamic allocation, shuffle service, block migration and Kerberos"
)

// IsStock reports whether props set Stock to true. Like Spark, it ignores case and surrounding white space.
func IsStock(props map[string]string) bool {
	stock, _ := ParseStock(props[Stock]) // CheckStock reports the error
	return stock
}

// StockEnv is the entry in an application's environment from which workers learn that its executors are stock.
const StockEnv = StockVar + "=true"

// HasStockVar reports whether env has StockEnv.
func HasStockVar(env []string) bool { return slices.Contains(env, StockEnv) }

// CheckStock returns an error that wraps model.ErrInvalid if props set Stock to neither true nor false.
func CheckStock(props map[string]string) error {
	value, set := props[Stock]
	if _, err := ParseStock(value); set && err != nil {
		return fmt.Errorf("%w: %s: %w", model.ErrInvalid, Stock, err)
	}
	return nil
}

// ParseStock reads a value of Stock.
func ParseStock(value string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(value)) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, fmt.Errorf("%.64q must be true or false", value)
}
