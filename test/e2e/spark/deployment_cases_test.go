//go:build e2e

package spark

import (
	"fmt"
	"testing"
)

// The four axes of the deployment matrix.
type (
	security   int
	addresses  int
	submission int
	event      int
)

const (
	noSecurity     security = iota
	tlsAndSecret            // mutual TLS and Spark's secret
	requiredTokens          // also tokens
)

const (
	ipv4 addresses = iota
	hostNames
	ipv6
	behindNAT // bind differs from advertise
)

const (
	sparkClientMode submission = iota
	sparkClusterRPC
	sparkClusterREST
	hearthSparkSubmit
	hearthSubmit
	hearthRun
	httpAPI
)

const (
	noEvent event = iota
	leaderKilled
	leaderPoweredOff
	workerDrained
)

// axisNames names the values of each axis, in the order of deploymentCase.values.
var axisNames = [4][]string{
	{"client", "rpc", "rest", "hearth-spark", "submit", "run", "http"},
	{"insecure", "tls", "tokens"},
	{"ipv4", "names", "ipv6", "nat"},
	{"none", "kill", "poweroff", "drain"},
}

// deploymentCase is a row of the deployment matrix.
type deploymentCase struct {
	submission submission
	security   security
	addresses  addresses
	event      event
}

// deploymentCases contains every pair of values from two axes.
var deploymentCases = []deploymentCase{
	{sparkClientMode, noSecurity, ipv6, noEvent},
	{sparkClientMode, tlsAndSecret, ipv4, leaderKilled},
	{sparkClientMode, requiredTokens, behindNAT, leaderPoweredOff},
	{sparkClientMode, tlsAndSecret, hostNames, workerDrained},

	{sparkClusterRPC, tlsAndSecret, behindNAT, noEvent},
	{sparkClusterRPC, requiredTokens, hostNames, leaderKilled},
	{sparkClusterRPC, noSecurity, ipv4, leaderPoweredOff},
	{sparkClusterRPC, tlsAndSecret, ipv6, workerDrained},

	{sparkClusterREST, requiredTokens, ipv4, noEvent},
	{sparkClusterREST, noSecurity, ipv6, leaderKilled},
	{sparkClusterREST, tlsAndSecret, hostNames, leaderPoweredOff},
	{sparkClusterREST, noSecurity, behindNAT, workerDrained},

	{hearthSparkSubmit, noSecurity, hostNames, noEvent},
	{hearthSparkSubmit, tlsAndSecret, behindNAT, leaderKilled},
	{hearthSparkSubmit, requiredTokens, ipv6, leaderPoweredOff},
	{hearthSparkSubmit, noSecurity, ipv4, workerDrained},

	{hearthSubmit, tlsAndSecret, ipv6, noEvent},
	{hearthSubmit, noSecurity, ipv4, leaderKilled},
	{hearthSubmit, noSecurity, behindNAT, leaderPoweredOff},
	{hearthSubmit, requiredTokens, hostNames, workerDrained},

	{hearthRun, requiredTokens, behindNAT, noEvent},
	{hearthRun, noSecurity, hostNames, leaderKilled},
	{hearthRun, tlsAndSecret, ipv4, leaderPoweredOff},
	{hearthRun, requiredTokens, ipv6, workerDrained},

	{httpAPI, tlsAndSecret, ipv4, noEvent},
	{httpAPI, requiredTokens, ipv6, leaderKilled},
	{httpAPI, noSecurity, hostNames, leaderPoweredOff},
	{httpAPI, requiredTokens, behindNAT, workerDrained},
}

// values returns the name of the case's value on each axis.
func (c deploymentCase) values() [4]string {
	return [4]string{axisNames[0][c.submission], axisNames[1][c.security], axisNames[2][c.addresses], axisNames[3][c.event]}
}

// String returns the name of the case's subtest.
func (c deploymentCase) String() string {
	v := c.values()
	return fmt.Sprintf("%s_%s_%s_%s", v[0], v[1], v[2], v[3])
}

func TestDeploymentCases_CoverEveryPair(t *testing.T) {
	for i := range axisNames {
		for j := range i {
			covered := map[[2]string]bool{}
			for _, c := range deploymentCases {
				covered[[2]string{c.values()[i], c.values()[j]}] = true
			}
			for _, a := range axisNames[i] {
				for _, b := range axisNames[j] {
					if !covered[[2]string{a, b}] {
						t.Errorf("no case has both %s and %s", a, b)
					}
				}
			}
		}
	}
}
