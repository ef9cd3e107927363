// Package testserver replaces the package through which Kubernetes' storage tests embed etcd. It has
// the same two exports, but runs the program in $TEST_SERVER as a child process.
package testserver

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	recorders "k8s.io/apiserver/pkg/storage/testing"
)

// flagNames maps the fields of embed.Config that a test may set to the server's flags.
var flagNames = map[string]string{
	"AdvertiseClientUrls":         "advertise-client-urls",
	"AdvertisePeerUrls":           "initial-advertise-peer-urls",
	"ClientTLSInfo.CertFile":      "cert-file",
	"ClientTLSInfo.KeyFile":       "key-file",
	"ClientTLSInfo.TrustedCAFile": "trusted-ca-file",
	"Dir":                         "data-dir",
	"InitialCluster":              "initial-cluster",
	"ListenClientUrls":            "listen-client-urls",
	"ListenPeerUrls":              "listen-peer-urls",
	"UnsafeNoFsync":               "unsafe-no-fsync",
	"WatchProgressNotifyInterval": "watch-progress-notify-interval",
}

// The ports are below the ephemeral range, and below the range of test/support/free-ports.mjs.
const firstPort, portCount = 12000, 8000

var portsTried atomic.Int32

// NewTestConfig returns the settings of a single member, which a test may change before RunEtcd.
func NewTestConfig(t testing.TB) *embed.Config {
	client, peer := freeURL(t), freeURL(t)
	config := embed.NewConfig()
	config.Dir = filepath.Join(t.TempDir(), "data")
	config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	config.InitialCluster = config.Name + "=" + peer.String()
	config.UnsafeNoFsync = true
	return config
}

// RunEtcd runs a server for the rest of the test and connects to it. A nil config selects the defaults.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	if config == nil {
		config = NewTestConfig(t)
	}
	exited := start(t, flagsOf(t, "", reflect.ValueOf(*config), reflect.ValueOf(*embed.NewConfig())))
	endpoints := types.URLs(config.AdvertiseClientUrls).StringSlice()
	security, err := config.ClientTLSInfo.ClientConfig()
	check(t, err)
	// The Vitest suite reads this line to verify which server the tests ran against.
	t.Log("the test server is", identify(t, endpoints[0], security, exited))
	client, err := kubernetes.New(clientv3.Config{Endpoints: endpoints, TLS: security, Logger: zap.NewNop()})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	// The tests cast these two fields to recorders in order to count requests.
	client.KV, client.Kubernetes = recorders.NewKVRecorder(client.KV), recorders.NewKubernetesRecorder(client.Kubernetes)
	return client
}

// flagsOf returns a flag for each exported field that differs from its default. It fails the test if
// such a field is not in flagNames, so that no setting is silently dropped.
func flagsOf(t testing.TB, prefix string, config, defaults reflect.Value) (flags []string) {
	for field, value := range config.Fields() {
		if !field.IsExported() {
			continue
		}
		name, standard := prefix+field.Name, defaults.FieldByIndex(field.Index)
		switch {
		case value.Kind() == reflect.Struct:
			flags = append(flags, flagsOf(t, name+".", value, standard)...)
		case format(value) == format(standard):
		case flagNames[name] == "":
			t.Fatalf("Cannot start the server: the test sets %s, which has no flag. Add it to flagNames.", name)
		default:
			flags = append(flags, "--"+flagNames[name]+"="+format(value))
		}
	}
	return flags
}

func format(value reflect.Value) string {
	if urls, ok := value.Interface().([]url.URL); ok {
		return types.URLs(urls).String()
	}
	return fmt.Sprint(value.Interface())
}

// start runs the server, and returns a channel that is closed when it exits. An exit before the end
// of the test fails the test.
func start(t testing.TB, flags []string) <-chan struct{} {
	var output bytes.Buffer
	server := exec.Command(os.Getenv("TEST_SERVER"), append(flags, "--log-level=warn")...)
	server.Stdout, server.Stderr = &output, &output
	check(t, server.Start())
	exited := make(chan struct{})
	go func() {
		server.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		select {
		case <-exited:
			t.Errorf("The server exited during the test: %s", server.ProcessState)
		default:
			server.Process.Kill()
			<-exited
		}
		if t.Failed() {
			t.Logf("Output of %s:\n%s", server, &output)
		}
	})
	return exited
}

// identify waits until the server is healthy, and returns "Portal" or "etcd" according to its metrics.
func identify(t testing.TB, endpoint string, security *tls.Config, exited <-chan struct{}) string {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: security.Clone()}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	for deadline := time.After(time.Minute); ; {
		_, err := get(client, endpoint+"/health")
		if err == nil {
			break
		}
		select {
		case <-exited:
			t.Fatal("The server exited before it was healthy.")
		case <-deadline:
			t.Fatalf("The server was not healthy after a minute: %v", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
	metrics, err := get(client, endpoint+"/metrics")
	check(t, err)
	if bytes.Contains(metrics, []byte("\nportal_")) {
		return "Portal"
	}
	return "etcd"
}

func get(client *http.Client, address string) ([]byte, error) {
	response, err := client.Get(address)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered %s", address, response.Status)
	}
	return io.ReadAll(response.Body)
}

// freeURL hands out ports in turn, so that parallel tests never get the same one.
func freeURL(t testing.TB) url.URL {
	for range portCount {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+portsTried.Add(1)%portCount)
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			return url.URL{Scheme: "http", Host: address}
		}
	}
	t.Fatalf("Cannot start the server: all %d ports from %d upwards are in use.", portCount, firstPort)
	return url.URL{}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
