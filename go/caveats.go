package kubette

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"sync"
)

// A caveat says that something works here and may fail on a real cluster.
type caveat struct{ Reason, Object, Message string }

// caveatLog follows the file in which a cluster keeps its caveats. Unlike the
// events, the file outlasts a rollback and the deletion of a namespace. When it
// is full, it gets the suffix ".1" and a new one begins.
type caveatLog struct {
	path    string
	failing []string // the reasons that fail a test, by default or by KUBETTE_FAIL_ON_CAVEATS

	mu       sync.Mutex
	position map[string]int  // by a file's first line
	listed   map[caveat]bool // without their objects
}

func newCaveatLog(path string, failing []string) *caveatLog {
	return &caveatLog{path: path, failing: failing, position: map[string]int{}, listed: map[caveat]bool{}}
}

// report lists the caveats since its last call, or fails t for them.
func (l *caveatLog) report(t T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, found := range l.take() {
		text := fmt.Sprintf("%s: %s: %s", found.Reason, found.Object, found.Message)
		if l.fails(found.Reason) {
			t.Errorf("%s\nThis is a failure. KUBETTE_FAIL_ON_CAVEATS chooses the caveats that fail a test.", text)
			continue
		}
		found.Object = "" // The pods of a Deployment get one line.
		if !l.listed[found] {
			l.listed[found] = true
			// The log of a test that passes is shown only with -v.
			fmt.Fprintf(os.Stderr, "kubette: %s may fail in production: %s\n", t.Name(), text)
		}
	}
}

func (l *caveatLog) take() []caveat {
	return append(l.takeFrom(l.path+".1"), l.takeFrom(l.path)...)
}

func (l *caveatLog) takeFrom(path string) (found []caveat) {
	content, _ := os.ReadFile(path) // The first caveat creates the file.
	firstLine, _, _ := bytes.Cut(content, []byte("\n"))
	first := string(firstLine)
	for l.position[first] < len(content) {
		line, _, isWhole := bytes.Cut(content[l.position[first]:], []byte("\n"))
		if !isWhole {
			break
		}
		l.position[first] += len(line) + 1
		var next caveat
		if json.Unmarshal(line, &next) == nil {
			found = append(found, next)
		}
	}
	return found
}

func (l *caveatLog) fails(reason string) bool {
	for _, failing := range l.failing {
		if failing == reason {
			return true
		}
	}
	return false
}
