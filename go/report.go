package kubette

import (
	"strings"
	"sync"
	"time"
)

// ReportOnFailure logs the cluster's objects, faults, last requests and logs if
// t fails. A test that starts a cluster, a program or a fault, or that calls
// [Checkpoint.RollbackAfter], gets the report without this call.
func (c *Cluster) ReportOnFailure(t T) {
	t.Helper()
	c.cleanup(t, func() error { return nil })
}

// cleanup calls undo when t ends. The report comes before the first undo,
// because that would remove the evidence.
func (c *Cluster) cleanup(t T, undo func() error) {
	t.Helper()
	name := t.Name()
	began, isFirst := c.reports.begin(name)
	t.Cleanup(func() {
		t.Helper()
		if isFirst {
			defer c.reports.end(name)
		}
		if t.Failed() && c.reports.claim(name) {
			c.logReport(t, began)
		}
		c.caveats.report(t)
		if err := undo(); err != nil {
			t.Errorf("%v", err)
		}
	})
}

func (c *Cluster) logReport(t T, since time.Time) {
	t.Helper()
	report, err := output(c.command("report", "--since="+time.Since(since).String()))
	if err != nil {
		report = err.Error()
	}
	t.Logf("the state of the cluster:\n%s", report)
}

// reports sees to it that a failure gets one report, which covers its test.
type reports struct {
	mu      sync.Mutex
	running map[string]*testRecord
}

type testRecord struct {
	began      time.Time
	isReported bool
}

// begin returns when the test first used the cluster, and whether that is now.
func (r *reports) begin(test string) (began time.Time, isFirst bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running = map[string]*testRecord{}
	}
	isFirst = r.running[test] == nil
	if isFirst {
		r.running[test] = &testRecord{began: time.Now()}
	}
	return r.running[test].began, isFirst
}

func (r *reports) end(test string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, test)
}

// claim returns whether the test is still owed a report. That report also
// counts for the test's parents and for TestMain, which fail with it.
func (r *reports) claim(test string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if record := r.running[test]; record != nil && record.isReported {
		return false
	}
	for name, record := range r.running {
		if name == test || name == mainName || strings.HasPrefix(test, name+"/") {
			record.isReported = true
		}
	}
	return true
}
