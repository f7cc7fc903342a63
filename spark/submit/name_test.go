package submit

import "testing"

func TestSpec_IsNamedAfterItsFile(t *testing.T) {
	for resource, want := range map[string]string{
		"./März.py": "März.py", "./top5%.py": "top5%.py", "./a%41 (1)#2?.py": "a%41 (1)#2?.py", "./src/a:b.py": "a:b.py",
		"file:/shared/M%C3%A4rz%205%25.py": "März 5%.py", "s3a://b/März (1).py": "März (1).py",
		"https://ann:secret@h/a.py?sig=secret": "a.py",
	} {
		if spec, err := (Request{Resource: resource, User: "ann"}).Spec([]string{"m:7077"}); spec.Name != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", resource, spec.Name, err, want)
		}
	}
}
