package install

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/spark/launch"
)

// environmentLine captures the name and the value in a line of /etc/environment.
var environmentLine = regexp.MustCompile(`(?m)^\s*(?:export\s+)?(\w+)=["']?([^"'\s]*)`)

// findProxy returns the proxy for the daemons, which systemd starts without variables. It comes from the
// environment, or else from the previous run, or else from /etc/environment, because sudo drops these variables.
func (in *installer) findProxy() config.Proxy {
	proxy := in.previous.Proxy
	if proxy == nil {
		proxy = new(config.Proxy)
		text, _ := os.ReadFile(in.Layout.environmentFile) // it is optional
		host := launch.Env{}
		for _, m := range environmentLine.FindAllStringSubmatch(usertext.Lenient(text), -1) {
			host[m[1]] = m[2]
		}
		readProxy(proxy, host)
	}
	found := *proxy
	readProxy(&found, launch.ParseEnv(in.Env))
	if found.HTTP == "" && found.HTTPS == "" {
		return config.Proxy{}
	}
	// Spark Connect's Python processes call their server with gRPC, which would use the proxy even for these.
	for _, host := range []string{"localhost", "127.0.0.1", "::1"} {
		if found.No != "*" && !slices.Contains(strings.Split(found.No, ","), host) {
			found.No = strings.TrimPrefix(found.No+","+host, ",")
		}
	}
	return found
}

// readProxy overwrites the fields whose variables are in env, even if they are empty.
func readProxy(proxy *config.Proxy, env launch.Env) {
	for name, field := range proxy.Variables() {
		for _, spelling := range []string{strings.ToUpper(name), name} {
			if value, set := env[spelling]; set {
				*field = value
			}
		}
	}
}

// jobProxy returns the proxy variables as jobs get them. A root worker removes passwords, unless worker.pass_env
// names the variable.
func (in *installer) jobProxy() (env []string) {
	for name, value := range launch.ParseEnv(in.worker.Network.Proxy.Environ()) {
		passed := slices.ContainsFunc(in.worker.Worker.PassEnv, func(pattern string) bool {
			ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
			return ok
		})
		if in.Layout.root() && !passed {
			value = config.WithoutCredentials(value)
		}
		env = append(env, name+"="+value)
	}
	return env
}
