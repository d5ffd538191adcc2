package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"
)

// calmAfter is when the kills stop, so that the run finishes on a slow machine, too.
const calmAfter = 20 * time.Second

// chaos starts the services, and kills one of them every now and then. It ends them all when ctx ends.
func (w *world) chaos(ctx context.Context) (err error) {
	services := []string{"shop", "shop", "depot", "depot"} // any number of each may work side by side
	if w.takesWebhooks() {
		services = append(services, "payments")
	}
	processes := make([]*exec.Cmd, len(services))
	defer func() {
		for _, one := range processes {
			_ = kill(one)
		}
	}()
	for i := range processes {
		if processes[i], err = w.start(services[i]); err != nil {
			return err
		}
	}
	if w.killEvery == 0 {
		<-ctx.Done()
		return nil
	}
	random := rand.New(rand.NewPCG(w.seed, 0))
	tick, calm := time.NewTicker(w.killEvery), time.After(calmAfter)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-calm:
			tick.Stop()
		case <-tick.C:
			victim := random.IntN(len(processes))
			if err := kill(processes[victim]); err != nil {
				return fmt.Errorf("%s has ended by itself: %w", services[victim], err)
			}
			w.kills.Add(1)
			if processes[victim], err = w.start(services[victim]); err != nil {
				return err
			}
		}
	}
}

// start runs this program as a service.
func (w *world) start(service string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	told, err := json.Marshal(w.Place)
	if err != nil {
		return nil, err
	}
	process := exec.Command(self, service, string(told))
	process.Stderr = os.Stderr
	if err := process.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", service, err)
	}
	return process, nil
}

// kill ends a process as a power cut would: nothing deferred runs in it. The error is that of one which had failed before.
func kill(process *exec.Cmd) error {
	if process == nil {
		return nil
	}
	_ = process.Process.Kill()
	if err := process.Wait(); process.ProcessState != nil && process.ProcessState.Exited() {
		return err
	}
	return nil
}
