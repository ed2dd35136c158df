package ginkgo

import (
	"os"
	"testing"

	. "github.com/onsi/ginkgo/v2"

	"shop.example/operator/test/scenarios"
)

func TestSuite(t *testing.T) { RunSpecs(t, "Shop operator") }

var fixture *scenarios.Fixture

var _ = BeforeSuite(func() { fixture = scenarios.SetUp(GinkgoT()) })

var _ = Describe("The operator", func() {
	BeforeEach(func() { fixture.Clean.RollbackAfter(GinkgoT()) })

	if os.Getenv("HANG") != "" {
		It("hangs", func() { fixture.Hang(GinkgoT()) })
	}
	It("survives a crash", func() { fixture.Crash(GinkgoT()) })
	It("renews a password", func() { fixture.Renewal(GinkgoT()) })
	It("survives a crash after a boot", func() { fixture.Crash(GinkgoT()) })
	It("serves its webhooks", func() { fixture.Webhooks(GinkgoT()) })
})
