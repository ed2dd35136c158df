package kubette

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// A Cluster is a temporary cluster with a unique name and a free port. It does
// not appear in the user's kubeconfig. Any goroutine may use it.
type Cluster struct {
	Name       string // as kubette's --name takes it
	Server     string // the URL of the API
	Kubeconfig string // the path of the administrator's kubeconfig

	// Env has the variables that lead a program to the cluster:
	//
	//	cmd.Env = append(os.Environ(), c.Env...)
	Env []string

	kubette string
	kubectl string
	reports reports
	caveats *caveatLog
}

// An Option changes the cluster that [Start] creates.
type Option struct{ flags []string }

// Workers adds n worker nodes. By default, pods run on the control plane.
func Workers(n int) Option { return Flags("--workers=" + strconv.Itoa(n)) }

// ControlPlanes sets the number of control planes. The default is one.
func ControlPlanes(n int) Option { return Flags("--control-planes=" + strconv.Itoa(n)) }

// Flags passes any flags of "kubette temporary":
//
//	kubette.Start(t, kubette.Flags("--kubernetes-version=v1.34.3", "--offline"))
func Flags(flags ...string) Option { return Option{flags} }

// Start boots a cluster, and returns when its controllers and DNS work. The
// cluster is removed when t ends. If t has failed, a report is logged first.
func Start(t T, options ...Option) *Cluster {
	t.Helper()
	program, err := findKubette()
	must(t, err)
	followRunner.Do(exitWithRunner)
	// kubette reads this variable. Looking at it makes it a key of go test's cache.
	os.LookupEnv("KUBETTE_FAIL_ON_CAVEATS")

	args := []string{"temporary", "--output=json"}
	for _, option := range options {
		args = append(args, option.flags...)
	}
	// The cluster lasts as long as cat, whose input closes when this process
	// ends in any way. That also holds if kubette is behind a wrapper script.
	holder, err := startHolder(exec.Command(program, append(args, "--", "cat")...))
	must(t, err)
	c, err := holder.awaitCluster()
	must(t, err)
	c.kubette = program
	c.cleanup(t, holder.close)
	return c
}

// A holder is the process of "kubette temporary".
type holder struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout io.Reader
	stderr bytes.Buffer
}

func startHolder(cmd *exec.Cmd) (h *holder, err error) {
	h = &holder{cmd: cmd}
	cmd.Stderr = &h.stderr
	if h.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if h.stdout, err = cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("cannot start kubette: %w", err)
	}
	return h, nil
}

func (h *holder) awaitCluster() (*Cluster, error) {
	var ready struct {
		Name, Server, Kubeconfig, Kubectl string
		Env                               map[string]string
		Caveats                           string
		FailOnCaveats                     []string
	}
	line, _ := bufio.NewReader(h.stdout).ReadBytes('\n') // Without a line, the exit status says why.
	if err := json.Unmarshal(line, &ready); err != nil {
		failure := h.close()
		if failure == nil {
			return nil, fmt.Errorf("cannot read the output of kubette temporary: %w: %q", err, line)
		}
		if strings.Contains(h.stderr.String(), `unknown command "temporary"`) {
			return nil, explainAge(failure)
		}
		return nil, failure
	}
	c := &Cluster{Name: ready.Name, Server: ready.Server, Kubeconfig: ready.Kubeconfig, kubectl: ready.Kubectl}
	c.caveats = newCaveatLog(ready.Caveats, ready.FailOnCaveats)
	for name, value := range ready.Env {
		c.Env = append(c.Env, name+"="+value)
	}
	return c, nil
}

// close returns when the cluster has been removed.
func (h *holder) close() error {
	h.stdin.Close()
	if err := h.cmd.Wait(); err != nil {
		return &commandError{h.cmd.Args, h.stderr.String(), err}
	}
	return nil
}

// Kubectl runs the official kubectl, and returns its standard output:
//
//	c.Kubectl(t, "wait", "--for=condition=Available", "deployment/web")
func (c *Cluster) Kubectl(t T, args ...string) string {
	t.Helper()
	stdout, err := output(c.KubectlCommand(args...))
	must(t, err)
	return stdout
}

// KubectlCommand returns a kubectl that has not been started. Use it for a
// command that reads its input, or that may fail.
func (c *Cluster) KubectlCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(c.kubectl, args...)
	cmd.Env = append(os.Environ(), c.Env...)
	return cmd
}

// Kubette runs a command of kubette on the cluster, and returns its standard
// output:
//
//	c.Kubette(t, "machine", "reboot", "node01")
func (c *Cluster) Kubette(t T, command string, args ...string) string {
	t.Helper()
	stdout, err := output(c.command(command, args...))
	must(t, err)
	return stdout
}

func (c *Cluster) command(command string, args ...string) *exec.Cmd {
	cmd := exec.Command(c.kubette, append([]string{command}, args...)...)
	cmd.Env = append(os.Environ(), c.Env...) // One of these variables names the cluster.
	return cmd
}

// call runs a command of kubette, and reads its JSON into result.
func (c *Cluster) call(result any, command string, args ...string) error {
	return explainAge(decode(c.command(command, append([]string{"--output=json"}, args...)...), result))
}

// Apply applies files and directories in order. A directory with a
// kustomization file is built first. The custom resources that they define are
// served when Apply returns.
//
// If an object is too large for kubectl's client-side apply, as many CRDs are,
// its path is applied on the server side.
func (c *Cluster) Apply(t T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		must(t, c.apply(resolve(path)))
	}
}

func (c *Cluster) apply(path string) error {
	applied, failure := c.kubectlApply(path)
	var definitions []string
	for _, name := range strings.Fields(applied) {
		if strings.HasPrefix(name, "customresourcedefinition.") {
			definitions = append(definitions, name)
		}
	}
	if len(definitions) == 0 {
		return failure
	}
	wait := append([]string{"wait", "--for=condition=Established", "--timeout=1m"}, definitions...)
	if _, err := output(c.KubectlCommand(wait...)); err != nil {
		return err
	}
	if failure != nil { // The path may also have objects of the kinds that it defines.
		_, failure = c.kubectlApply(path)
	}
	return failure
}

// kubectlApply returns the names of the objects that it has applied, even if others have failed.
func (c *Cluster) kubectlApply(path string) (string, error) {
	args := []string{"apply", "--output=name", sourceFlag(path)}
	applied, err := output(c.KubectlCommand(args...))
	// A client-side apply copies each object into an annotation, which holds only 256 KiB.
	if err != nil && strings.Contains(err.Error(), "metadata.annotations: Too long") {
		return output(c.KubectlCommand(append(args, "--server-side", "--force-conflicts")...))
	}
	return applied, err
}

func sourceFlag(path string) string {
	for _, name := range []string{"kustomization.yaml", "kustomization.yml", "Kustomization"} {
		if exists(filepath.Join(path, name)) {
			return "--kustomize=" + path
		}
	}
	return "--filename=" + path
}

// Load puts an image on all nodes, and names it tag. The path is an archive, an
// OCI directory or a static program:
//
//	c.Load(t, "controller:dev", "bin/manager")
func (c *Cluster) Load(t T, tag, path string) {
	t.Helper()
	must(t, c.call(new(any), "load", "--tag="+tag, "--", resolve(path)))
}
