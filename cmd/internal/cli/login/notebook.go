package login

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// notebook has no address and no token, so that it can be shared.
const notebook = `import hearth_spark
spark = hearth_spark.connect(%s)
spark.range(5).show()
`

// printNextSteps tells a user how to use a stored login.
func printNextSteps(ctx context.Context, s cmdutil.Streams, name string, cluster api.ClusterView) error {
	login, err := config.FindLogins(s.Env).Read(name)
	if err != nil {
		return err
	}
	var text strings.Builder
	p := loginfile.ReadProfile(login.LoginDir())
	webURL := cmdutil.WebURL(ctx, s, login, cluster)
	if webURL != "" {
		url := webURL
		replaced := p.Web != "" && url != p.Web
		if strings.HasPrefix(url, "https:") && p.SignOn == "" { // the link of hearth dev needs no token
			url += " (paste the token in " + login.TokenFile + ")"
		}
		fmt.Fprintf(&text, "\nWeb UI: %s\n", url)
		if replaced {
			fmt.Fprintf(&text, "That is the address of one master, because %s does not work from here.\n", p.Web)
		}
	}
	if p.Role != model.RoleViewer {
		flag, argument := cmdutil.ClusterFlag(s, name), ""
		if flag != "" {
			argument = fmt.Sprintf("cluster=%q", name)
		}
		fmt.Fprintf(&text, "A first job: hearth submit%s --private-dir --follow -- hostname\n\n", flag)
		addrs, err := cmdutil.FindSparkConnect(ctx, s, login)
		if len(addrs) == 0 {
			fmt.Fprintf(&text, "Notebooks need Spark Connect, which is off or unreachable: %v\n"+
				"Ask an operator, then run hearth login --show%s.\n", err, flag)
		} else {
			fmt.Fprintf(&text, "Spark Connect: sc://%s/;use_ssl=true\n", addrs[0])
			if err != nil && p.Connect != "" {
				fmt.Fprintf(&text, "That is the address of one master, because %s does not work from here: %v\n",
					p.Connect, err)
			}
			text.WriteString(biURLs(webURL, cluster.Masters))
			// The masters of hearth dev share one host with the client.
			if hint := cluster.KeepaliveHint(); hint != "" && name != config.DevCluster {
				fmt.Fprintf(&text, "%s\n%s\n\n", hint, api.KeepaliveGuide)
			}
			advice := clientAdvice(cluster)
			if name == config.DevCluster { // pyspark-client would overwrite the worker's own PySpark
				advice = "For a notebook that has the hearth_spark wheel, paste:"
			}
			text.WriteString(advice + "\n\n" + fmt.Sprintf(notebook, argument))
		}
	}
	_, err = io.WriteString(s.Out, safetext.Lines(text.String()))
	return err
}

// clientAdvice names the Python package for the Spark series that servers use by default.
func clientAdvice(cluster api.ClusterView) string {
	anySpark := map[string]string{model.SparkLabelAny: model.SparkLabelValue}
	for _, series := range cmdutil.WorkersInService(cluster).MatchingSeries(anySpark) {
		if release.Compare(series, "4.0") >= 0 {
			packages := "./hearth_spark-*.whl 'pandas<3' 'pyspark-client==" + series + ".*'"
			return "For a notebook, run pip install " + packages + " and paste:"
		}
	}
	return "No worker has Spark 4 yet. Once one does, install the hearth_spark wheel and paste this in a notebook:"
}
