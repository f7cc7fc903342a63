package dirid

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIdentity_ContradictsOnlyWhatIsDemonstrable(t *testing.T) {
	for name, tc := range map[string]struct {
		own    identity
		seenAt int64
		want   bool
	}{
		"the same inode, as through NFS": {identity{7, 100}, 200, false},
		"another inode":                  {identity{8, 100}, 200, true},
		"another inode, at any time":     {identity{8, 300}, 0, true},
		"replaced after the submission":  {identity{8, 300}, 200, false},
		"numbers that are not stable":    {identity{}, 200, false},
	} {
		if got := tc.own.contradicts(7, tc.seenAt); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func TestInode_IsUnknownWhereItIsNotStable(t *testing.T) {
	for _, dir := range []string{"/proc/self", filepath.Join(t.TempDir(), "missing")} {
		if got, err := Inode(dir), Check(dir, 7, 0); got != 0 || err != nil {
			t.Errorf("%s: got inode %d and %v, want 0 and no error", dir, got, err)
		}
	}
}

func TestCheckMounted_RefusesOnlyAnEmptyMountPoint(t *testing.T) {
	top, _ := filepath.EvalSymlinks(t.TempDir())
	dir, link := filepath.Join(top, "team data"), filepath.Join(top, "link")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	entry := func(dir string) string {
		return "nas:/x " + strings.ReplaceAll(dir, " ", `\040`) + "/ nfs defaults 0 0\n"
	}
	for name, tc := range map[string]struct {
		dir, fstab, mounts string
		refused            bool
	}{
		"not mounted":            {dir, entry(dir), entry(top), true},
		"mounted":                {dir, entry(dir), entry(dir), false},
		"mounted through a link": {link, entry(link), entry(dir), false},
		"commented out":          {dir, "#" + entry(dir), "", false},
		"not in fstab":           {dir, entry(top), "", false},
	} {
		fstab, mounts := filepath.Join(top, "fstab"), filepath.Join(top, "mounts")
		for file, text := range map[string]string{fstab: tc.fstab, mounts: tc.mounts} {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := checkMounted(tc.dir, fstab, mounts); (err != nil) != tc.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, tc.refused)
		}
	}
}
