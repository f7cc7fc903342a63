package model

import "testing"

func TestSettings_DurationsAcceptDays(t *testing.T) {
	for _, name := range []string{SettingHistoryRetention, SettingPreemptAfter, SettingPreemptGrace} {
		s := DefaultSettings()
		if err := s.Set(name, "1d"); err != nil || s.Validate() != nil || s.Get(name) != "1d" {
			t.Errorf("%s=1d: got %q, error %v and validation %v", name, s.Get(name), err, s.Validate())
		}
	}
}
