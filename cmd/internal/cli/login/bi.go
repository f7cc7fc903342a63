package login

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"

	"github.com/hearthd/hearth/api"
)

// biURLs returns the lines with which BI tools connect to the web port, or "" if there is none. They have no token,
// so that they can be shared.
func biURLs(webURL string, masters []api.MasterView) string {
	var addr string
	web, err := url.Parse(webURL)
	alive := slices.IndexFunc(masters, func(m api.MasterView) bool { return m.Alive && m.HTTPAddr != "" })
	switch {
	case err == nil && web.Scheme == "https":
		addr = net.JoinHostPort(web.Hostname(), cmp.Or(web.Port(), "443"))
	case alive >= 0: // a token needs TLS, and the link of hearth dev serves only browsers
		addr = masters[alive].HTTPAddr
	default:
		return ""
	}
	// Without its two options, PyHive would send the token to any server.
	return fmt.Sprintf("BI tools take your token as the password:\n"+
		"  JDBC:       jdbc:hive2://%s/default;transportMode=http;httpPath=cliservice;ssl=true\n"+
		"  SQLAlchemy: hive+https://token:TOKEN@%[1]s/default?ssl_cert=required&check_hostname=true\n", addr)
}
