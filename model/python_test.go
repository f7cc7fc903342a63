package model

import (
	"fmt"
	"strings"
	"testing"
)

func TestPython_Validate(t *testing.T) {
	const pylock = "lock-version = '1.0'\n"
	wheel := Wheel{File: "a-1-py3-none-any.whl", SHA256: strings.Repeat("0", 64)}.String()
	for want, texts := range map[string][]string{
		"<nil>": {
			"pandas[aws]>=2; os_name == 'posix' # -r x", "a==1 \\\n  --hash=sha256:00", "zope.interface", "-f /srv/wheels", "/srv/a.whl",
			"a @ git+ssh://git@host/a@v1", "git+https://host/a@v1", "https://host/a.whl", "-c https://host/c.txt", "--require-hashes",
			"a @ file:///home/ann/work", "--pre --no-index", wheel + "\nb", "git+https://host:8443/a@v1", "git+https://[::1]/a@v1",
			"--extra-index-url https://ann:${TOKEN}@host/", "-i https://${TOKEN}@host/", pylock + `wheels = [{ path = "/srv/a.whl" }]`,
		},
		"relative path": {
			"-r base.txt", "-cc.txt", "--find-links=wheels", "-e .", ".", "../lib", "dist/a.whl", "a.whl", "a @ ./a", "a @ file:a",
			pylock + `directory = { path = "." }`,
		},
		"password or token": {
			"-i https://ann:hunter2@host/", "a @ git+https://hunter2@host/a", pylock + `url = "https://a:hunter2@host/"`,
			"-i https://ann:a@hunter2/b@host/", "-i https://ann:hunter2/b@host/", "-i https://ann:/hunter2@host/",
		},
		"pip list --format=freeze": {
			"six @ file:///tmp/build/80754af9/six_1644875935023/work", "a @ file:///croot/a_1/work/dist/a-1-py3-none-any.whl", "a=1.0=py_0",
			"a @ file:///home/conda/feedstock_root/build_artifacts/a_1/work", "a @ file:///C:/b/abs_0c/croot/a_1/work",
		},
		"do not include":                    {"-r https://host/r.txt", "--requirem=/srv/r.txt"},
		"--uploaded-wheel is not an option": {"a\n" + wheel, strings.Replace(wheel, "a-1", "../a-1", 1), wheel + " --pre"},
		"duplicate file name":               {wheel + "\n" + wheel},
		"only Git":                          {"-e hg+https://host/a#egg=a", "a @ svn+ssh://host/a"},
		"--config-settings":                 {"a --global-option=x"},
		`"--user": --user is not an option`: {"--user"},
		"UTF-8":                             {"\xff\xfea\x00"},
		"the limit":                         {strings.Repeat("a", MaxRequirementsBytes+1)},
	} {
		for _, text := range texts {
			if got := fmt.Sprint(NewPython(text, "3.12").Validate()); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
				t.Errorf("%.64q: got %s, want %s", text, got, want)
			}
		}
	}
	if NewPython("", "/bin/python").Validate() == nil {
		t.Error("a path was accepted as a version")
	}
}
