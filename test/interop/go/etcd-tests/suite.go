//go:build suite

// Package suite imports etcd's end-to-end and robustness tests, so that go.mod pins their
// dependencies.
package suite

import (
	_ "go.etcd.io/etcd/tests/v3/common"
	_ "go.etcd.io/etcd/tests/v3/e2e"
	_ "go.etcd.io/etcd/tests/v3/robustness"
)
