//go:build linux

package install

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"
)

func TestRun_ChoosesGCMOnlyForANewClusterWhoseSparkHasTheFix(t *testing.T) {
	addFix := func(h *host) {
		var jar bytes.Buffer
		w := zip.NewWriter(&jar)
		must(must(w.Create("org/apache/spark/network/crypto/GcmTransportCipher$DecryptionHandler.class")).Write([]byte("resetForNextMessage")))
		check(w.Close())
		write(h.software+"/jars/spark-network-common_2.13-4.3.0.jar", jar.String())
	}
	for _, fixed := range []bool{false, true} {
		h := newHost(t)
		if fixed {
			addFix(h)
		}
		h.run(t, succeeds)
		if got := strings.Contains(read(h.Layout.path("master.hcl")), `spark_cipher = "gcm"`); got != fixed {
			t.Errorf("with the fix %t: got GCM %t", fixed, got)
		}
		addFix(h)
		h.wantNoChange(t, succeeds)
	}
}
