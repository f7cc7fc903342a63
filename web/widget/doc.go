// Package widget holds what a master's web UI and a worker's status page both show: the layout of a page, the badges
// of states, and the bars of resource use. It knows nothing about a cluster, so a worker need not import package web.
//
// badge.go chooses the color of each state, and figure.go says what a bar means.
package widget
