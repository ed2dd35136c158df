package kubette

import (
	"strconv"
	"sync"
	"time"
)

const (
	hitTimeout = time.Minute
	// The end of a test waits this long for a request that is still on its way.
	inFlightTimeout = 5 * time.Second
)

// A Fault is healed when its test ends. A fault on a program's requests is only
// armed at first, and so is "lose-unsynced". If it has not hit by then, the test
// fails.
type Fault struct {
	ID int // as "kubette chaos list" shows it

	cluster *Cluster

	mu      sync.Mutex
	mustHit bool
}

// A PowerCut is what a power cut under "lose-unsynced" has done. If Untested is
// not empty, a program may have passed only because its changes were kept.
type PowerCut struct {
	Untested []Untested
	Losses   []Loss
}

// Untested is a reason why a power cut has kept unsynced changes.
type Untested struct {
	Machine, Reason string
	Paths           []string // empty for a whole program or the whole disk
}

// A Loss is what a power cut has taken from one file.
type Loss struct {
	Machine, Path string
	Bytes         int64  // the written bytes that are gone
	Change        string // another lost change, such as "its creation"
}

// faultRecord is a line of the cluster's fault journal.
type faultRecord struct {
	ID           int
	Event, Proof string
	PowerCut
}

// Chaos injects any fault, given as the words that follow "kubette chaos". It
// returns when the fault has hit or is armed:
//
//	c.Chaos(t, "kill", "etcd", "--leader")
//	c.Chaos(t, "partition", "node01", "--for=20s")
//	c.Chaos(t, "delay", op.Target, "--resource=secrets", "--delay=2s")
//
// A power cut loses unsynced data if you ask for that before the data is written:
//
//	loss := c.Chaos(t, "disk", "node01,node02", "lose-unsynced")
//	// Write to the application here.
//	c.Chaos(t, "kill", "node01,node02").Heal(t)
//	t.Log(loss.Wait(t))
func (c *Cluster) Chaos(t T, words ...string) *Fault {
	t.Helper()
	var record faultRecord
	must(t, decode(c.command("chaos", append([]string{"--output=json"}, words...)...), &record))
	f := &Fault{ID: record.ID, cluster: c, mustHit: record.Event == "armed"}
	c.cleanup(t, f.heal)
	c.cleanup(t, func() error {
		if t.Failed() {
			return nil
		}
		return f.checkHit()
	})
	return f
}

// Wait waits up to a minute for the fault to hit, and returns the proof.
func (f *Fault) Wait(t T) string {
	t.Helper()
	record, err := f.wait(hitTimeout)
	must(t, err)
	return record.Proof
}

// PowerCut waits as Wait does, and returns the proof of "lose-unsynced" as
// values. The kill of a machine under that fault has them too.
func (f *Fault) PowerCut(t T) PowerCut {
	t.Helper()
	record, err := f.wait(hitTimeout)
	must(t, err)
	return record.PowerCut
}

func (f *Fault) wait(timeout time.Duration) (faultRecord, error) {
	f.takeMustHit()
	var record faultRecord
	err := f.cluster.call(&record, "chaos", "wait", strconv.Itoa(f.ID), "--timeout="+timeout.String())
	return record, err
}

func (f *Fault) checkHit() error {
	if !f.takeMustHit() {
		return nil
	}
	_, err := f.wait(inFlightTimeout)
	return err
}

func (f *Fault) takeMustHit() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	mustHit := f.mustHit
	f.mustHit = false
	return mustHit
}

// Heal ends the fault, and waits until what it has killed runs again. An armed
// fault need not hit any more.
func (f *Fault) Heal(t T) {
	t.Helper()
	f.takeMustHit()
	must(t, f.heal())
}

func (f *Fault) heal() error {
	_, err := output(f.cluster.command("chaos", "heal", strconv.Itoa(f.ID)))
	return err
}

// A Write chooses one of a program's next writes. An empty field matches all.
type Write struct {
	Verb     string // "create", "update", "patch" or "delete", or several with commas
	Resource string // such as "secrets" or "shops/status"
	Object   string // the object's name, which may have * and ?
	Nth      int    // which of the matching writes; the default is the first
}

// flags returns the filters, and countFlag with the write's number.
func (w Write) flags(countFlag string) []string {
	if w.Nth == 0 {
		w.Nth = 1
	}
	flags := []string{countFlag + "=" + strconv.Itoa(w.Nth)}
	if w.Verb != "" {
		flags = append(flags, "--verb="+w.Verb)
	}
	if w.Resource != "" {
		flags = append(flags, "--resource="+w.Resource)
	}
	if w.Object != "" {
		flags = append(flags, "--object="+w.Object)
	}
	return flags
}

// Kill kills the program now.
func (p *Program) Kill(t T) *Fault {
	t.Helper()
	return p.chaos(t, "kill")
}

// KillBefore kills the program when it sends the write, which is not carried out.
func (p *Program) KillBefore(t T, w Write) *Fault {
	t.Helper()
	return p.chaos(t, "kill", w.flags("--before-write")...)
}

// KillAfter kills the program when the write has been carried out, before it
// gets the response:
//
//	crash := op.KillAfter(t, kubette.Write{Verb: "create", Resource: "secrets"})
//	c.Apply(t, "config/samples")
//	crash.Wait(t)
func (p *Program) KillAfter(t T, w Write) *Fault {
	t.Helper()
	return p.chaos(t, "kill", w.flags("--after-write")...)
}

// Pause freezes the program until the fault is healed.
func (p *Program) Pause(t T) *Fault {
	t.Helper()
	return p.chaos(t, "pause")
}

// A Failure is what [Program.Fail] does to a write.
type Failure string

// Only a write with a LostResponse is carried out. A Conflict waits for a write
// that names a resource version, such as an update.
const (
	Conflict        Failure = "409"
	TooManyRequests Failure = "429"
	InternalError   Failure = "500"
	Timeout         Failure = "timeout"
	LostResponse    Failure = "lost-response"
)

// Fail makes one write of the program fail:
//
//	op.Fail(t, kubette.Write{Resource: "shops/status"}, kubette.LostResponse)
func (p *Program) Fail(t T, w Write, failure Failure) *Fault {
	t.Helper()
	return p.chaos(t, "fail", append(w.flags("--nth"), string(failure))...)
}

func (p *Program) chaos(t T, verb string, words ...string) *Fault {
	t.Helper()
	return p.cluster.Chaos(t, append([]string{verb, p.Target}, words...)...)
}
