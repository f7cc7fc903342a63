package cron

import (
	"regexp"
	"strings"
	"testing"
)

func TestCheckNew_RefusesAmbiguousDays(t *testing.T) {
	for expr, want := range map[string]string{
		"0 2 ? * 2-6":             "'0 2 * * mon-fri' is what Quartz runs, and '0 2 * * tue-sat' is what cron runs",
		"0 2 ? * 1,7":             "'0 2 * * sun,sat' is what Quartz runs, and '0 2 * * mon,sun' is what cron runs",
		"0 2 ? * 6L":              "'0 2 * * friL' is what Quartz runs",
		"0 2 ? jan 2#1":           "'0 2 * jan mon#1' is what Quartz runs",
		"0 2 ? * mon,5":           "'0 2 * * mon,thu' is what Quartz runs",
		"0 2 ? * 2-6/2":           "'0 2 * * mon-fri/2' is what Quartz runs",
		" 0  9 1-7 * 1":           "for the month's first mon, use '0 9 * * mon#1'",
		"0 9 8-14 * SAT,7":        "'0 9 * * sun#2,sat#2'",
		"0 9 22-28 */3 fri":       "fourth fri, use '0 9 * */3 fri#4'",
		"0 9 25-31 * 5":           "last fri, use '0 9 * * fri#L'",
		"0 9 1,2,3,4,5,6,7 * mon": "'0 9 * * mon#1'",
		"0 9 2-8 * tue":           "use '0 9 2-8 * *' and let the job check the weekday",
		"0 24 * * *":              "is not valid",

		"0 2 ? * mon-fri": "", "0 2 ? * MON#2": "", "0 2 ? * 0-4": "", "0 2 ? * 1-7": "", "0 2 ? * */2": "", "0 2 ? * *": "",
		"0 2 * * 2-6": "", "0 2 1-7 * ?": "", "0 2 1-7 * *": "", "0 2 1-7 * */7": "", "0 2 1-8 * mon": "", "0 2 L * mon": "", "@weekly": "",
	} {
		err := CheckNew(expr, "")
		if want == "" {
			if err != nil {
				t.Errorf("%q: %v", expr, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", expr, err, want)
			continue
		}
		for _, advice := range regexp.MustCompile(`'(0 [^']+)'`).FindAllStringSubmatch(err.Error(), -1) {
			if err := CheckNew(advice[1], ""); err != nil {
				t.Errorf("%q: the advice is refused: %v", expr, err)
			}
			if _, err := Parse(expr, ""); err != nil {
				t.Errorf("%q: a stored schedule would stop: %v", expr, err)
			}
		}
	}
}
