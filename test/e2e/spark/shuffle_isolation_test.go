//go:build e2e && spark

package spark

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/test/e2e"
)

// Types of Spark's transport messages and shuffle requests.
const (
	chunkRequest, rpcRequest                            = byte(0), byte(3)
	openBlocks, registerExecutor, removeBlocks, saslTag = byte(0), byte(2), byte(7), byte(0xea)
)

// shuffleClient sends requests that Spark's own client would not.
type shuffleClient struct{ net.Conn }

// encodeFields prefixes strings with their length. An array is an int32 count and its elements.
func encodeFields(fields ...any) (b []byte) {
	for _, f := range fields {
		if s, ok := f.(string); ok {
			b, f = binary.BigEndian.AppendUint32(b, uint32(len(s))), []byte(s)
		}
		b, _ = binary.Append(b, binary.BigEndian, f) // all have a fixed size
	}
	return b
}

// exchange returns the body of a successful response, whose type follows that of its request.
func (c shuffleClient) exchange(kind byte, fields ...any) ([]byte, error) {
	body := encodeFields(fields...)
	var size int64
	_, err := c.Write(encodeFields(int64(9+len(body)), kind, body))
	if err := errors.Join(err, binary.Read(c, binary.BigEndian, &size)); err != nil {
		return nil, err
	}
	reply := make([]byte, size-8)
	if _, err := io.ReadFull(c, reply); err != nil || reply[0] != kind+1 {
		return nil, errors.Join(err, fmt.Errorf("%.600q", reply))
	}
	return reply[13:], nil
}

func (c shuffleClient) call(fields ...any) ([]byte, error) {
	return c.exchange(rpcRequest, int64(1), string(encodeFields(fields...)))
}

func dialShuffle(t *testing.T, port, app, secret string) (shuffleClient, error) {
	t.Helper()
	nc, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(e2e.SparkWithin))
	c := shuffleClient{nc}
	challenge, err := c.call(saslTag, app, "")
	if err != nil {
		return c, err
	}
	sum := func(format string, args ...any) [md5.Size]byte { return md5.Sum(fmt.Appendf(nil, format, args...)) }
	nonce, encode := regexp.MustCompile(`nonce="(.*?)"`).FindSubmatch(challenge)[1], base64.StdEncoding.EncodeToString
	user := encode([]byte("sparkSaslUser"))
	a1 := sum("%s:%s:c", sum("%s:default:%s", user, encode([]byte(secret))), nonce)
	_, err = c.call(saslTag, app, fmt.Sprintf(
		`username=%q,realm="default",nonce=%q,nc=00000001,cnonce="c",digest-uri="null/default",qop=auth,response=%x`,
		user, nonce, sum("%x:%s:00000001:c:auth:%x", a1, nonce, sum("AUTHENTICATE:null/default"))))
	return c, err
}

func (c shuffleClient) register(app, dir string) error {
	_, err := c.call(registerExecutor, app, "0", int32(1), dir, int32(1), "org.apache.spark.shuffle.sort.SortShuffleManager")
	return err
}

func (c shuffleClient) fetch(app, block string) (data string, stream uint64, err error) {
	handle, err := c.call(openBlocks, app, "0", int32(1), block)
	if err != nil {
		return "", 0, err
	}
	stream = binary.BigEndian.Uint64(handle[1:])
	body, err := c.exchange(chunkRequest, stream, int32(0))
	return string(body), stream, err
}

const blockData = "shuffle_0_0_0.data"

// plantBlocks does the work of a worker and an executor. The secret and the blocks are the user's name.
func plantBlocks(t *testing.T, work, app, user string) (dir string) {
	t.Helper()
	dir = filepath.Join(work, app, "scratch", "blockmgr")
	err := errors.Join(os.RemoveAll(filepath.Dir(dir)), os.MkdirAll(dir+"/00", 0o700))
	for name, data := range map[string][]byte{
		"../../" + launch.GrantFile: launch.Grant(model.Secret(user), []string{filepath.Dir(dir)}),
		"00/shuffle_0_0_0.index":    encodeFields(int64(0), int64(len(user))),
		"00/" + blockData:           []byte(user),
		"00/rdd_0_0":                []byte(user),
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// The service may read every file here, so only its own checks protect ann's.
func TestSparkSecurity_ShuffleServiceSeparatesApplications(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		const annApp, bobApp = "app-20260101000000-0001", "app-20260101000000-0002"
		t.Setenv(e2e.SecureVariable, "1")
		s = withEnvScript(t, s, "SPARK_SHUFFLE_OPTS='-Dspark.shuffle.service.fetch.rdd.enabled=true "+e2e.QuickJVM+"'\n")
		c, port := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s), unusedPort(t)
		w := c.RestartWith(t, c.Workers[0], "--spark-shuffle-service", "--spark-shuffle-port", port)
		awaitShuffleService(t, c, w, 1)
		work := filepath.Join(c.DataDir(w), "work")
		login := func(app, user string) (shuffleClient, string) {
			dir := plantBlocks(t, work, app, user)
			client, err := dialShuffle(t, port, app, user)
			if err := errors.Join(err, client.register(app, dir)); err != nil {
				t.Fatal(err)
			}
			return client, dir
		}
		ann, annDir := login(annApp, "ann")
		bob, bobDir := login(bobApp, "bob")
		for _, app := range []string{annApp, annApp + "/../" + bobApp} {
			if _, err := dialShuffle(t, port, app, "bob"); err == nil {
				t.Errorf("bob authenticated as %s", app)
			}
		}
		if _, _, err := bob.fetch(annApp, "shuffle_0_0_0"); err == nil || bob.register(annApp, annDir) == nil {
			t.Error("bob acted for ann's application")
		}
		for _, dir := range []string{annDir, bobDir + "/../../../" + annApp + "/scratch/blockmgr", work + "/shuffle-service/state"} {
			if bob.register(bobApp, dir) == nil {
				t.Errorf("bob registered %s", dir)
			}
		}
		bob.call(removeBlocks, annApp, "0", int32(1), blockData)
		bob.call(removeBlocks, bobApp, "0", int32(1), strings.Repeat("../", 20)+annDir+"/00/"+blockData)
		for link, target := range map[string]string{
			"..": "..", ".": ".", "00": "00", "00/" + blockData: "00/" + blockData, "00/rdd_0_0": "../../" + launch.GrantFile,
		} {
			for _, block := range []string{"shuffle_0_0_0", "rdd_0_0"} {
				remover, _ := login(bobApp, "bob") // a failed fetch can close its connection
				reader, _ := login(bobApp, "bob")
				path := filepath.Join(bobDir, link)
				if err := errors.Join(os.RemoveAll(path), os.Symlink(filepath.Join(annDir, target), path)); err != nil {
					t.Fatal(err)
				}
				if got, _, err := reader.fetch(bobApp, block); err == nil && got != "bob" {
					t.Errorf("with a link at %s, bob read %q", path, got)
				}
				remover.call(removeBlocks, bobApp, "0", int32(1), blockData)
			}
		}
		wantOwnBlocks(t, ann, annApp)
	})
}

// wantOwnBlocks checks that ann can read and remove her blocks, and that nobody could guess her streams.
func wantOwnBlocks(t *testing.T, ann shuffleClient, app string) {
	t.Helper()
	var previous uint64
	for _, block := range []string{"shuffle_0_0_0", "rdd_0_0"} {
		got, stream, err := ann.fetch(app, block)
		if got != "ann" || stream == previous+1 {
			t.Errorf("%s: got %q (error %v) in stream %d after %d, want ann in a random one", block, got, err, stream, previous)
		}
		previous = stream
	}
	if reply, err := ann.call(removeBlocks, app, "0", int32(1), blockData); err != nil || reply[len(reply)-1] != 1 {
		t.Errorf("got %v (error %v), want one removed block", reply, err)
	}
}
