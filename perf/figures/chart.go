package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// The chart's layout, in pixels. The plot leaves room on both sides for the figures at the ends of the bars.
const (
	chartWidth = 860
	plotLeft   = 390
	plotRight  = 810
	plotTop    = 62
	lineHeight = 21
)

// The chart paints its own background, since a page's theme may differ from the browser's.
const chartStyle = `<style>
svg { font: 13px sans-serif; --paper: #fff; --ink: #1f2328; --grid: #d1d9e0; --faster: #0969da; --slower: #bc4c00 }
@media (prefers-color-scheme: dark) {
  svg { --paper: #0d1117; --ink: #f0f6fc; --grid: #3d444d; --faster: #4493f8; --slower: #f0883e }
}
text { fill: var(--ink); stroke: var(--paper); stroke-width: 3px; paint-order: stroke }
path { stroke: var(--grid) }
.paper { fill: var(--paper) }
.equal { stroke: var(--ink) }
.faster rect { fill: var(--faster) }
.slower rect, .slower text { fill: var(--slower) }
</style>
`

// chart draws each ratio as a bar from 1 on a logarithmic scale, so that a loss is as long as a gain of the same factor.
func chart(groups []group) string {
	low, high, bottom := -1.0, 1.0, plotTop // the axis ends at these powers of ten
	for _, g := range groups {
		bottom += (1 + len(g.ratios)) * lineHeight
		for _, r := range g.ratios {
			low, high = min(low, math.Log10(r.value)), max(high, math.Log10(r.value))
		}
	}
	x := func(ratio float64) int {
		return plotLeft + int(math.Round((math.Log10(ratio)-low)/(high-low)*(plotRight-plotLeft)))
	}
	var b strings.Builder
	const start, middle, end, bold = ``, ` text-anchor="middle"`, ` text-anchor="end"`, ` font-weight="bold"`
	text := func(x, y int, attributes, s string) {
		fmt.Fprintf(&b, `<text x="%d" y="%d"%s>%s</text>`+"\n", x, y, attributes, html.EscapeString(s))
	}
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`+"\n",
		chartWidth, bottom+40)
	b.WriteString(chartStyle + `<rect class="paper" width="100%" height="100%" rx="6"/>` + "\n")
	text(12, 24, bold, "Varve's speed as a multiple of MooseFS's, on a logarithmic scale")
	text(x(1)-10, plotTop-8, end, "← Varve is slower")
	text(x(1)+10, plotTop-8, start, "Varve is faster →")
	for _, tick := range []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100, 300} {
		if at := x(tick); plotLeft <= at && at <= plotRight {
			fmt.Fprintf(&b, `<path d="M%d %dV%d"/>`+"\n", at, plotTop, bottom+10)
			text(at, bottom+26, middle, fmt.Sprint(tick))
		}
	}
	y := plotTop
	for _, g := range groups {
		y += lineHeight
		text(12, y, bold, g.title)
		for _, r := range g.ratios {
			y += lineHeight
			from, to := min(x(1), x(r.value)), max(x(1), x(r.value))
			class, at, anchor := "faster", to+5, start
			if r.slower() {
				class, at, anchor = "slower", from-5, end
			}
			fmt.Fprintf(&b, `<g class="%s"><rect x="%d" y="%d" width="%d" height="14"/>`+"\n", class, from, y-12, to-from)
			text(24, y, start, r.label)
			text(at, y, anchor, r.text)
			b.WriteString("</g>\n")
		}
	}
	fmt.Fprintf(&b, `<path class="equal" d="M%d %dV%d"/>`+"\n</svg>\n", x(1), plotTop, bottom+10)
	return b.String()
}
