package model

import "fmt"

// Plural returns a count with a noun whose plural ends in s, such as "1 job" or "3 jobs".
func Plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
