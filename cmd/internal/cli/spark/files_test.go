package spark

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestSparkSubmit_TakesAnExistingPathLiterally(t *testing.T) {
	files := map[string]string{}
	for name := range strings.FieldsSeq("a b.csv a,b.csv a#1.csv d[1].csv d1.csv x:y,z.jar conf/#12.py 5%.zip") {
		files[name] = name
	}
	clitest.ChdirWith(t, files)
	for _, tc := range []struct{ flag, property, want string }{
		{"--files a,b.csv", "spark.files", "./a%2Cb.csv"},
		{"--files b.csv,a", "spark.files", "./b.csv,./a"},
		{"--files d1.csv,a,b.csv#c,a#x,b.csv", "spark.files", "./d1.csv,./c,./x,./b.csv"},
		{"--files a#1.csv,a#1.csv#c", "spark.files", "./a%231.csv,./c"},
		{"--files d[1].csv", "spark.files", "./d[1].csv"},
		{"--files d[12].csv", "spark.files", "./d1.csv"},
		{"--jars x:y,z.jar,s3a://b/c.jar", "spark.jars", "./x_y_z.jar,s3a://b/c.jar"},
		{"--archives 5%.zip#data", "spark.archives", "./5_.zip#data"},
	} {
		_, req, _ := parseSpark(t, tc.flag+" conf/#12.py")
		if got := req.Properties[tc.property]; got != tc.want || req.Resource != "./#12.py" {
			t.Errorf("%s: got %q for %q, want %q", tc.flag, got, req.Resource, tc.want)
		}
	}
	if _, req, _ := parseSpark(t, "--class A x:y,z.jar"); req.Resource != "./x_y_z.jar" {
		t.Errorf("got the application %q, which executors cannot fetch", req.Resource)
	}
	if _, _, _, err := tryParseSpark(t, "--archives x:y,z.jar conf/#12.py"); err == nil || !strings.Contains(err.Error(), "x:y,z.jar#data") {
		t.Errorf("got %v, want the form that works", err)
	}
}

func TestSparkSubmit_RefusesPythonInUTF16(t *testing.T) {
	clitest.ChdirWith(t, map[string]string{"job.py": "\xff\xfex\x00=\x001\x00"})
	if _, _, _, err := tryParseSpark(t, "job.py"); err == nil || !strings.Contains(err.Error(), `"job.py" is in UTF-16`) {
		t.Errorf("got %v, want the encoding", err)
	}
}
