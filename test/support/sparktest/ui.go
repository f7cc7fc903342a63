package sparktest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"path"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
)

// GuardedUI serves ui like a driver that has this Spark secret: it checks signatures as JWSFilter does.
func GuardedUI(secret model.Secret, ui http.Handler) http.Handler {
	props := map[string]string{}
	guard.Configure(props, secret)
	key, _ := base64.RawURLEncoding.DecodeString(props["spark.org.apache.spark.ui.JWSFilter.param.secretKey"])
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		signature, mac := path.Ext(token), hmac.New(sha256.New, key)
		mac.Write([]byte(strings.TrimSuffix(token, signature)))
		if signature != "."+base64.RawURLEncoding.EncodeToString(mac.Sum(nil)) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		ui.ServeHTTP(w, r)
	})
}
