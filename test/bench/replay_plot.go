package bench

import (
	"bytes"
	"fmt"
	"slices"
)

// Layout of a series of windows, in pixels.
const beforeLeft, afterLeft, windowWidth = 95, 195, 7

// plotReplay draws one panel per measurement. before may be nil.
func plotReplay(before, after []windowSeries) []byte {
	return plotPanels(len(after), func(svg *bytes.Buffer, i int) {
		s := after[i]
		top := max(1, slices.Max(s.values)) // with policy=fifo, no work is lost
		if before != nil {
			top = max(top, slices.Max(before[i].values))
		}
		const noTarget = 0
		height := drawAxes(svg, s.title, "ten windows and their median", noTarget, top)
		if before != nil {
			before[i].draw(svg, "before", "#888", beforeLeft, height)
		}
		s.draw(svg, "after", "#26b", afterLeft, height)
	})
}

// draw shows a dot per window and a line at the median. It labels the highest dot.
func (s windowSeries) draw(svg *bytes.Buffer, name, color string, left int, height func(float64) float64) {
	for i, v := range s.values {
		fmt.Fprintf(svg, `<circle cx="%d" cy="%.0f" r="3" fill="%s"/>`+"\n", left+i*windowWidth, height(v), color)
	}
	median, worst, width := Median(s.values), slices.Max(s.values), (windows-1)*windowWidth
	fmt.Fprintf(svg, `<text x="%d" y="%.0f" fill="#666">%s</text>`+"\n",
		left+slices.Index(s.values, worst)*windowWidth, height(worst)-9, digits(worst))
	fmt.Fprintf(svg, `<path d="M%d %.0fh%d" stroke="%s" stroke-width="2"/>`+"\n", left, height(median), width, color)
	fmt.Fprintf(svg, `<text x="%d" y="%d">%s: %.2f</text>`+"\n", left+width/2, axisBottom+16, name, median)
}
