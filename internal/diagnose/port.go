package diagnose

import (
	"regexp"
	"slices"
)

// PortInUse is the cause of a process that could not listen on a port.
const PortInUse = "a port is in use"

var (
	addressInUse = regexp.MustCompile(`^.*(?i:address|port) already in use.*`)
	// portInError captures the port in the errors of RMI, Spark, Go, Node.js and asyncio.
	portInError = regexp.MustCompile(`Port already in use: (\d+)|starting from (\d+)\)|:(\d+): bind: |` +
		`already in use \S*:(\d+)|bind on address \('[^']*', (\d+)`)
	// portInOptions captures the port of a JMX exporter, of another agent such as Jolokia, of JMX and of a debugger.
	portInOptions = regexp.MustCompile(`-javaagent:[^\s=]+=(?:(?:[\w.-]+|\[[\w:]+\]):)??(\d{1,5})(?:[:\s]|$)|` +
		`-javaagent:\S+[=,]port=(\d{1,5})\b|jmxremote(?:\.rmi)?\.port=(\d{1,5})\b|` +
		`jdwp\S*address=(?:[^\s,]*:)?(\d{1,5})\b`)
)

// PortsInUse returns the ports that a process with the cause PortInUse may have wanted. Most errors do not name the
// port, so it then returns the fixed ports in the process's Java options.
func PortsInUse(reason, options string) (ports []string) {
	matches := portInError.FindAllStringSubmatch(reason, 1)
	if matches == nil {
		matches = portInOptions.FindAllStringSubmatch(options, maxChain)
	}
	for _, m := range matches {
		if port := slices.Max(m[1:]); port != "0" && !slices.Contains(ports, port) { // all other groups are empty
			ports = append(ports, port)
		}
	}
	return ports
}
