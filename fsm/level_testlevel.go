//go:build testlevel

package fsm

// The upgrade test builds its newer binary with this tag.
func init() { MaxFeatureLevel++ } //nolint:gochecknoinits // must precede any use of the level
