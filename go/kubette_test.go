package kubette

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// recorder is a T whose failure the real test can look at.
type recorder struct {
	mainT
	name string
	log  strings.Builder
}

func (r *recorder) Name() string { return r.name }

func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(&r.log, format+"\n", args...) }

func (r *recorder) Errorf(format string, args ...any) {
	r.Logf(format, args...)
	r.failed = true
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Logf(format, args...)
	r.mainT.Fatalf("(a test has provoked a failure)")
}

// wantFailure runs body and its cleanups, and returns their log.
func wantFailure(t *testing.T, body func(T), wanted ...string) string {
	t.Helper()
	r := &recorder{name: t.Name() + "/provoked"}
	r.call(func() { body(r) })
	r.cleanUp()
	if !r.failed {
		t.Errorf("it did not fail:\n%s", r.log.String())
	}
	for _, text := range wanted {
		if !strings.Contains(r.log.String(), text) {
			t.Errorf("the log lacks %q:\n%s", text, r.log.String())
		}
	}
	return r.log.String()
}

func TestStartNamesTheCauseOfItsFailure(t *testing.T) {
	for name, test := range map[string]struct{ script, want string }{
		"missing": {"", "install it, and put it on the PATH or set KUBETTE"},
		"too old": {`echo 'error: unknown command "temporary" for "kubette"' >&2; exit 1`, "is too old for this package"},
		"refused": {`echo 'error: no space' >&2; exit 1`, "exit status 1\nerror: no space"},
		"foreign": {`echo hello`, `cannot read the output of kubette temporary`},
	} {
		test := test
		t.Run(name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "kubette")
			t.Setenv("KUBETTE", program)
			if test.script != "" {
				must(t, os.WriteFile(program, []byte("#!/bin/sh\n"+test.script+"\n"), 0o755))
			}
			wantFailure(t, func(t T) { Start(t) }, test.want)
		})
	}
}

type suite func() int

func (s suite) Run() int { return s() }

func TestRunCleansUpInReverseAndKeepsTheExitCode(t *testing.T) {
	for name, test := range map[string]struct {
		setupFails, cleanupFails bool
		codeOfTests, wantCode    int
		wantSteps                []string
	}{
		"success":        {wantSteps: []string{"tests", "second", "first"}},
		"failed tests":   {codeOfTests: 3, wantCode: 3, wantSteps: []string{"tests", "second", "first"}},
		"failed setup":   {setupFails: true, wantCode: 1, wantSteps: []string{"first"}},
		"failed cleanup": {cleanupFails: true, wantCode: 1, wantSteps: []string{"tests", "first"}},
	} {
		var steps []string
		tests := suite(func() int {
			steps = append(steps, "tests")
			return test.codeOfTests
		})
		code := Run(tests, func(t T) {
			t.Cleanup(func() { steps = append(steps, "first") })
			if test.setupFails {
				t.Fatalf("(a test has provoked a failure)")
			}
			t.Cleanup(func() {
				if test.cleanupFails {
					t.Fatalf("(a test has provoked a failure)")
				}
				steps = append(steps, "second")
			})
		})
		if code != test.wantCode || !reflect.DeepEqual(steps, test.wantSteps) {
			t.Errorf("%s: got %d after %v, want %d after %v", name, code, steps, test.wantCode, test.wantSteps)
		}
	}
}

func TestAPathStartsAtThePackageOrElseAtTheModule(t *testing.T) {
	module, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	pkg := filepath.Join(module, "internal", "pkg")
	must(t, os.MkdirAll(pkg, 0o755))
	for _, file := range []string{"go.mod", "top", "both", "internal/pkg/both"} {
		must(t, os.WriteFile(filepath.Join(module, file), nil, 0o644))
	}
	before, err := os.Getwd()
	must(t, err)
	must(t, os.Chdir(pkg))
	defer os.Chdir(before)

	for path, want := range map[string]string{"top": module + "/top", "both": pkg + "/both", "none": "none"} {
		if got := resolve(path); got != want {
			t.Errorf("resolve(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestAFailureIsReportedOnce(t *testing.T) {
	var r reports
	for _, test := range []string{mainName, "TestA", "TestA/one", "TestA/two", "TestAB"} {
		r.begin(test)
	}
	var got []string
	for _, test := range []string{"TestA/one", "TestA/one", "TestA/two", "TestA", "TestAB", mainName} {
		if r.claim(test) {
			got = append(got, test)
		}
	}
	if want := []string{"TestA/one", "TestA/two", "TestAB"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got reports for %v, want %v", got, want)
	}
}

func TestCaveatsAreFollowedIntoTheNextFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "caveats.jsonl")
	log := newCaveatLog(path, nil)
	write := func(path, content string) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(path, `{"reason": "A"}`+"\n")
	log.take()
	write(path+".1", `{"reason": "A"}`+"\n"+`{"reason": "B"}`+"\n")
	write(path, `{"reason": "C"}`+"\n")
	if got, want := log.take(), []caveat{{Reason: "B"}, {Reason: "C"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
