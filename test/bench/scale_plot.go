package bench

import (
	"bytes"
	"fmt"
	"strings"
)

// Layout of the plot, in pixels.
const (
	plotColumns             = 3
	panelWidth, panelHeight = 300, 210
	axisLeft, axisRight     = 20, 280
	axisTop, axisBottom     = 50, 165
)

// panel is one measurement against the cluster size.
type panel struct {
	title  string
	target float64 // 0 for none
	value  func(scaleResult) float64
}

// plotScale draws the results as an SVG image with one panel per measurement.
func plotScale(curve []scaleResult) []byte {
	panels := []panel{
		{"Submit latency (ms)", maxSubmitRatio * Median(curve[0].submitMs), func(r scaleResult) float64 { return Median(r.submitMs) }},
		{"Leader memory at rest (MiB)", maxLeaderMiB, func(r scaleResult) float64 { return r.leader.mib }},
		{"Leader CPU at rest (% of a core)", maxLeaderPercent, func(r scaleResult) float64 { return r.leader.percent }},
		{"Leader killed, to the next job (s)", 0, func(r scaleResult) float64 { return r.nextJob.Seconds() }},
		{"Leader killed, to all reconnected (s)", maxReconnectSeconds, func(r scaleResult) float64 { return r.reconnected.Seconds() }},
		{"Replica restart (s)", maxRestartSeconds, func(r scaleResult) float64 { return r.restart.Seconds() }},
	}
	var svg bytes.Buffer
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12" text-anchor="middle">`+"\n",
		plotColumns*panelWidth, len(panels)/plotColumns*panelHeight)
	fmt.Fprintln(&svg, `<rect width="100%" height="100%" fill="white"/>`)
	for i, p := range panels {
		fmt.Fprintf(&svg, `<g transform="translate(%d %d)">`+"\n", i%plotColumns*panelWidth, i/plotColumns*panelHeight)
		p.draw(&svg, curve)
		fmt.Fprintln(&svg, `</g>`)
	}
	fmt.Fprintln(&svg, `</svg>`)
	return svg.Bytes()
}

// draw spaces the sizes evenly. The vertical axis is linear and starts at zero.
func (p panel) draw(svg *bytes.Buffer, curve []scaleResult) {
	top := p.target
	for _, r := range curve {
		top = max(top, p.value(r))
	}
	height := func(v float64) float64 { return axisBottom - (axisBottom-axisTop)*v/top }
	fmt.Fprintf(svg, `<text x="%d" y="22" font-weight="bold">%s</text>`+"\n", panelWidth/2, p.title)
	fmt.Fprintf(svg, `<path d="M%d %dH%d" stroke="#888"/>`+"\n", axisLeft, axisBottom, axisRight)
	fmt.Fprintf(svg, `<text x="%d" y="%d" fill="#666">workers</text>`+"\n", panelWidth/2, axisBottom+32)
	if p.target > 0 {
		y := height(p.target)
		fmt.Fprintf(svg, `<path d="M%d %.0fH%d" stroke="#c44" stroke-dasharray="4"/>`+"\n", axisLeft, y, axisRight)
		fmt.Fprintf(svg, `<text x="%d" y="%.0f" fill="#c44" text-anchor="start">target %s</text>`+"\n", axisLeft, y-5, digits(p.target))
	}
	var points []string
	for i, r := range curve {
		x, y := axisLeft+(axisRight-axisLeft)*(2*i+1)/(2*len(curve)), height(p.value(r))
		points = append(points, fmt.Sprintf("%d,%.0f", x, y))
		fmt.Fprintf(svg, `<circle cx="%d" cy="%.0f" r="3" fill="#26b"/>`+"\n", x, y)
		fmt.Fprintf(svg, `<text x="%d" y="%.0f">%s</text>`+"\n", x, y-9, digits(p.value(r)))
		fmt.Fprintf(svg, `<text x="%d" y="%d" fill="#666">%d</text>`+"\n", x, axisBottom+16, r.workers)
	}
	fmt.Fprintf(svg, `<polyline points="%s" fill="none" stroke="#26b" stroke-width="2"/>`+"\n", strings.Join(points, " "))
}
