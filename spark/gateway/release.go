package gateway

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	// seriesTimeout leaves half of submitTimeout for the submission itself.
	seriesTimeout = 4 * time.Second
	// noRequest is the ID of no request, because Spark's are not negative.
	noRequest = -1
)

// executorLabels returns require, narrowed to the series of the driver on c and then to one release.
// Masters can get different results, so neither may be part of the registration's identity.
func (g *Gateway) executorLabels(
	ctx context.Context, c *conn, m message.RegisterApplication, require map[string]string,
) map[string]string {
	workers, require := g.cfg.Drivers.Workers(), maps.Clone(require)
	if require[model.SparkBuildLabel(m.Build)] != "" { // the user has named no version
		series, certain := m.LikelySeries()
		if offered := workers.MatchingSeries(require); series == "3.5" && len(offered) > 0 {
			series = offered[0] // nothing in a registration hints at 3.4
		}
		if !certain {
			series = c.findSeries(ctx, series)
		}
		if series != "" {
			require[model.SparkVersionLabel(series)] = model.SparkLabelValue
		}
	}
	workers.Pin(require)
	return require
}

// submitterSeries returns the series of the spark-submit on c, or "" if it is unknown or would make
// no difference. home is the submitter's SPARK_HOME, whose name often contains the version.
func (g *Gateway) submitterSeries(ctx context.Context, c *conn, req submit.Request, home string) string {
	sameScala := map[string]string{model.SparkScalaLabel(req.Scala): model.SparkLabelValue}
	offered := g.cfg.Drivers.Workers().MatchingSeries(sameScala)
	if len(offered) < 2 || req.Properties[release.Property] != "" {
		return ""
	}
	hinted := slices.IndexFunc(offered, func(series string) bool { return strings.Contains(home, series+".") })
	return c.findSeries(ctx, offered[max(hinted, 0)])
}

// findSeries asks the peer for its Spark series. It returns "" if it cannot tell.
func (c *conn) findSeries(ctx context.Context, guess string) string {
	c.calling.Lock()
	defer c.calling.Unlock()
	ctx, cancel := context.WithTimeout(ctx, seriesTimeout)
	defer cancel()
	p := c.state()
	return p.dialect.FindSeries(guess, func(request []byte) (string, error) {
		// With a sender's address, spark-submit could count this master twice when it disconnects.
		env := message.Envelope{Receiver: p.addr, Endpoint: message.EndpointVerifier, Content: request}
		reply, err := roundTrip(ctx, c, c.replies, frame.Frame{Type: frame.Request, Body: env.Marshal()})
		if reply.Type != frame.Failure {
			return "", err
		}
		c.warn("the InvalidClassException above is harmless and reveals the Spark version; " +
			"set " + release.Property + " to avoid it")
		return string(reply.Body), nil
	})
}

// warn writes to the peer's log. The protocol has no message for that, but Spark logs a failure at
// level WARN if it belongs to no request.
func (c *conn) warn(text string) {
	c.write(frame.Frame{Type: frame.Failure, ID: noRequest, Body: []byte("Hearth: " + text)})
}
