package main

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const prefix = "applications/"

// An application has its own client. It writes and reads one key, watches the keys of all
// applications, and holds a lease. It never repeats a failed call.
type application struct {
	client   *clientv3.Client
	key      string
	lease    clientv3.LeaseID
	renewals <-chan *clientv3.LeaseKeepAliveResponse
	events   clientv3.WatchChan
	// revision is the last revision that the watch has delivered.
	revision int64
	findings *report
}

// newApplication opens its streams on one member, and then gives the client all endpoints. The
// balancer would place the streams at random, so that a fault could miss all of them.
func newApplication(index int, endpoints []string, findings *report) *application {
	client := connect(endpoints[index%len(endpoints)])
	grant, err := client.Grant(client.Ctx(), int64(leaseTTL.Seconds()))
	check(err)
	app := &application{
		client:   client,
		key:      prefix + strconv.Itoa(index),
		lease:    grant.ID,
		revision: grant.Revision,
		findings: findings,
	}
	app.renewals, err = client.KeepAlive(client.Ctx(), grant.ID)
	check(err)
	<-app.renewals
	app.events = app.openWatch(client.Ctx())
	client.SetEndpoints(endpoints...)
	return app
}

// openWatch requires a leader, as the watches of Kubernetes do.
func (app *application) openWatch(ctx context.Context) clientv3.WatchChan {
	from := clientv3.WithRev(app.revision + 1)
	return app.client.Watch(clientv3.WithRequireLeader(ctx), prefix, clientv3.WithPrefix(), from)
}

func (app *application) call(ctx context.Context) {
	op, next := clientv3.OpPut(app.key, "value"), clientv3.OpGet(app.key)
	for ; ctx.Err() == nil; op, next = next, op {
		app.measure(op.IsPut(), func(ctx context.Context) error {
			_, err := app.client.Do(ctx, op)
			return err
		})
		time.Sleep(*callPause)
	}
}

// watch resumes a watch that has ended. The versions of each key reveal lost and repeated events.
func (app *application) watch(ctx context.Context) {
	versions := map[string]int64{}
	heard := time.Now()
	endSilence := func(r *report) {
		r.LongestSilenceMs = max(r.LongestSilenceMs, time.Since(heard).Milliseconds())
		heard = time.Now()
	}
	defer app.findings.update(endSilence)
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case response, isOpen := <-app.events:
			if !isOpen {
				time.Sleep(*callPause)
				app.events = app.openWatch(ctx)
			}
			for _, event := range response.Events {
				app.findings.update(endSilence)
				key := string(event.Kv.Key)
				if event.Kv.Version != versions[key]+1 {
					app.findings.update(func(r *report) { r.EventsOutOfOrder++ })
				}
				versions[key], app.revision = event.Kv.Version, event.Kv.ModRevision
			}
		}
	}
}

// holdLease counts the lease as lost if the client gives it up, or the cluster has revoked it.
func (app *application) holdLease(ctx context.Context) {
	isHeld := true
	for isHeld && ctx.Err() == nil {
		select {
		case _, isHeld = <-app.renewals:
		case <-ctx.Done():
		}
	}
	if !isHeld || app.isRevoked() {
		app.findings.update(func(r *report) { r.LostLeases++ })
	}
}

func (app *application) isRevoked() bool {
	var response *clientv3.LeaseTimeToLiveResponse
	err := app.measure(false, func(ctx context.Context) (err error) {
		response, err = app.client.TimeToLive(ctx, app.lease)
		return err
	})
	return err == nil && response.TTL < 0
}

// measure makes one call, and adds its duration and outcome to the report.
func (app *application) measure(isWrite bool, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), *callTimeout)
	defer cancel()
	started := time.Now()
	err := call(ctx)
	app.findings.update(func(r *report) {
		r.Calls++
		r.SlowestCallMs = max(r.SlowestCallMs, time.Since(started).Milliseconds())
		if err == nil || !isWrite {
			r.SlowestOtherMs = max(r.SlowestOtherMs, time.Since(started).Milliseconds())
		}
		if err != nil {
			r.FailedCalls++
			r.Errors[err.Error()]++
		}
	})
	return err
}

// A report sums up what all applications have noticed.
type report struct {
	mutex            sync.Mutex
	Calls            int            `json:"calls"`
	FailedCalls      int            `json:"failedCalls"`
	Errors           map[string]int `json:"errors"`
	SlowestCallMs    int64          `json:"slowestCallMs"`
	LongestSilenceMs int64          `json:"longestSilenceMs"`
	EventsOutOfOrder int            `json:"eventsOutOfOrder"`
	LostLeases       int            `json:"lostLeases"`
	// SlowestOtherMs is like SlowestCallMs, but leaves out the writes that failed.
	SlowestOtherMs int64 `json:"slowestOtherMs"`
}

func (r *report) update(change func(*report)) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	change(r)
}

func (r *report) print() {
	r.update(func(r *report) { check(json.NewEncoder(os.Stdout).Encode(r)) })
}
