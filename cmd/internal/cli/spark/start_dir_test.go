package spark

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestSparkSubmit_RefusesPathThatMeansOtherFilesAtTheTop(t *testing.T) {
	clitest.ChdirWith(t, map[string]string{
		"rate.txt": "1", "conf/rate.txt": "5", "conf/a.csv": "",
		"conf/both.py":   `open("rate.txt")`,
		"conf/glob.py":   `glob("*.csv")`,
		"conf/loud.py":   `open("a.csv"); df.select("*")`,
		"conf/beside.py": `open(Path(__file__).parent / "rate.txt")`,
	})
	t.Chdir("conf")
	for line, want := range map[string]string{
		"both.py": "rate.txt", "glob.py": "*.csv", "loud.py rate.txt": "rate.txt", "loud.py": "", "beside.py": "",
	} {
		_, _, _, err := tryParseSpark(t, "--project .. "+line)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want+`" means other files`) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
