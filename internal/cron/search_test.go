package cron

import (
	"math/rand"
	"strings"
	"testing"
	"time"

	gocron "github.com/netresearch/go-cron"

	"github.com/hearthd/hearth/test/support/testtier"

	"github.com/hearthd/hearth/internal/timezone"
)

// referenceNext is Next with the parser and the search of another library. It repeats the search in every period.
func referenceNext(expr string, s *Schedule, after time.Time) time.Time {
	// With the last two options, the day fields combine as in Vixie cron.
	parsed, err := gocron.MustNewParser(gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow |
		gocron.DowOrDom | gocron.StepWildcard).Parse(expr)
	if err != nil {
		panic(err)
	}
	calendar := *parsed.(*gocron.SpecSchedule)
	calendar.Location, calendar.MaxSearchYears = time.UTC, searchYears
	period := after.Truncate(time.Second).In(s.zone)
	from := period.Add(time.Second)
	for limit := from.AddDate(searchYears, 0, 0); from.Before(limit); {
		offset := offsetAt(period)
		start, end := period.ZoneBounds()
		if !end.IsZero() && !end.After(period) {
			end = from.Add(time.Hour)
		}
		if repeatedUntil := start.Add(offsetAt(start.Add(-time.Second)) - offset); s.fixed && from.Before(repeatedUntil) {
			from = repeatedUntil
		}
		reading := calendar.Next(from.UTC().Add(offset - time.Second))
		if reading.IsZero() {
			break
		}
		if due := reading.Add(-offset); end.IsZero() || due.Before(end) {
			return due
		}
		if s.fixed && reading.Before(end.Add(offsetAt(end))) {
			return end
		}
		period, from = end, end
	}
	return time.Time{}
}

func TestSchedule_NextAgreesWithTheLibrary(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	pick := func(from ...string) string { return from[rng.Intn(len(from))] }
	for range testtier.Size(3000, 100_000) {
		fields := []string{
			pick("*", "0", "59", "*/7", "15,45", "50-10", "5/20", "50-10/7"),
			pick("*", "0", "2", "23", "1-3", "*/5", "22-2"),
			pick("*", "?", "1", "29", "31", "25-31", "*/2", "*/30", "1-31", "30-2"),
			pick("*", "*", "2", "3", "10", "3,4,9-11", "*/5", "nov-feb"),
			pick("*", "?", "0", "7", "*/7", "*/2", "mon-fri", "fri-mon", "0-6", "0-7", "1/2", "1-7/2", "mon-sun", "7-2", "fri-tue/2"),
		}
		calendar, err := parseFields(fields)
		if err != nil {
			t.Fatal(err)
		}
		zone, err := timezone.Load(pick("UTC", "Europe/Berlin", "Australia/Lord_Howe", "America/Santiago", "America/Havana",
			"Africa/Casablanca", "Pacific/Apia", "Antarctica/Troll"))
		if err != nil {
			t.Fatal(err)
		}
		s := &Schedule{calendar: calendar, zone: zone, fixed: rng.Intn(2) == 0}
		after := time.Date(2005+rng.Intn(100), 1, 1+rng.Intn(366), 0, 0, 0, 0, zone)
		if _, change := after.ZoneBounds(); !change.IsZero() && rng.Intn(2) == 0 {
			after = change
		}
		after = after.Add(time.Duration(rng.Intn(4*3600*2)-2*3600*2) * time.Second / 2)
		for range 2 {
			got, want := s.Next(after), referenceNext(strings.Join(fields, " "), s, after)
			if !got.Equal(want) {
				t.Fatalf("%q in %s, fixed %t: Next(%v) = %v, want %v", fields, zone, s.fixed, after, got, want)
			}
			if after = got; got.IsZero() {
				break
			}
		}
	}
}

// The limit is relative to the library's search, so that it holds on a slow or busy host.
func TestSchedule_RareDateIsFoundQuickly(t *testing.T) {
	testtier.Real(t)
	const expr = "59 23 29 2 */7"
	s, err := Parse(expr, "Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	after := time.Date(2032, time.March, 1, 0, 0, 0, 0, time.UTC)
	fastest := func(runs int, search func()) time.Duration {
		best := time.Hour
		for range runs {
			began := time.Now()
			search()
			best = min(best, time.Since(began))
		}
		return best
	}
	got, reference := fastest(100, func() { s.Next(after) }), fastest(2, func() { referenceNext(expr, s, after) })
	if got > reference/10 {
		t.Errorf("the search took %s, want less than a tenth of the library's %s", got, reference)
	}
}

// BenchmarkSearch measures the rarest date, a date that does not exist, and a time that the clocks always skip.
func BenchmarkSearch(b *testing.B) {
	for _, expr := range []string{"59 23 29 2 */7", "0 0 31 2,4,6,9,11 *", "*/5 2 25-31 3 */7"} {
		b.Run(expr, func(b *testing.B) {
			for b.Loop() {
				if s, err := Parse(expr, "Europe/Berlin"); err == nil {
					s.Next(time.Date(2032, time.March, 1, 0, 0, 0, 0, time.UTC))
				}
			}
		})
	}
}
