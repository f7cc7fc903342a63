package fsm

// upgradeToLevel2 converts the records of feature level 1. It runs as part of the command that raises the level, so
// all masters convert at the same log entry, and when a backup of level 1 is restored into a cluster of a higher level.
func (t *tx) upgradeToLevel2() {
	t.convertDirectories()
}
