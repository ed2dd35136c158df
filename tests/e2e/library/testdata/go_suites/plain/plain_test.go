package plain

import (
	"os"
	"testing"

	"shop.example/operator/internal/kubette"
	"shop.example/operator/test/scenarios"
)

var fixture *scenarios.Fixture

func TestMain(m *testing.M) {
	os.Exit(kubette.Run(m, func(t kubette.T) { fixture = scenarios.SetUp(t) }))
}

func TestScenarios(t *testing.T) {
	run := func(name string, scenario func(kubette.T)) {
		t.Run(name, func(t *testing.T) {
			fixture.Clean.RollbackAfter(t)
			scenario(t)
		})
	}
	if os.Getenv("HANG") != "" {
		run("hang", fixture.Hang)
	}
	run("crash", fixture.Crash)
	run("renewal", fixture.Renewal)
	run("crash after a boot", fixture.Crash)
	run("webhooks", fixture.Webhooks)
}
