// This module only pins k8s.io/apiserver, whose own go.sum pins everything else. Its tests are built
// in a temporary copy, to which the files in _overlay are added. To update it, use `go get`, because
// `go mod tidy` would remove the requirement.
module portal.test/interop/kubernetes

go 1.26.0

require k8s.io/apiserver v0.36.3
