package linearizability

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// faultGroups returns all faults.
func (s *testbed) faultGroups() []*faultGroup {
	var controllers []*faults.Program
	for _, r := range s.replicas {
		controllers = append(controllers, &r.Program)
	}
	first, second := []*cluster.Component{s.APIServer}, []*cluster.Component{s.secondAPIServer}
	servers := []fault{
		killComponents("etcd killed", s.etcds[:1], s.etcds), stallFault("etcd stalled", s.etcds[:1], s.etcds), s.peers.partitionFault("etcd member cut off", members-1),
		killComponents("API server killed", first, second), stallFault("API server stalled", first, second),
		s.upgradeFault("upgrade", controllers),
	}
	if s.disk != "" {
		servers = append(servers, s.diskFullFault("disk full"))
	}
	return []*faultGroup{
		{meanInterval: 2 * time.Second, faults: []fault{
			killFault("worker killed", slices.Concat(s.workers, s.commands)), freezeFault("workers frozen", 4*lease, s.workers, 2), s.clockFault("workers' clocks set", s.workers, 2),
		}},
		{meanInterval: 7 * time.Second, faults: []fault{
			killFault("controller killed", controllers), freezeFault("controller frozen", 20*time.Second, controllers, 1),
			s.clockFault("controllers' clocks set", controllers, 2), extraLeaderFault("two leaders", s.secondLeader),
		}},
		{meanInterval: 4 * time.Second, faults: servers},
		{meanInterval: 3 * time.Second, faults: []fault{
			linkFault("network slow", s.links, faults.LinkFault{Latency: 500 * time.Millisecond, MaxJitter: 3 * time.Second}),
			linkFault("network silent", s.links, faults.LinkFault{LosesRequests: true, LosesResponses: true}),
			linkFault("answers lost", s.links, faults.LinkFault{LosesResponses: true}),
			linkFault("connections reset", s.links, faults.LinkFault{Resets: true}),
		}},
		{meanInterval: 2 * time.Second, faults: []fault{requestFault("requests fail", s.proxies)}},
		{meanInterval: 3 * time.Second, faults: []fault{adminFault("hold revoked", s.admin.Revoke), adminFault("pod deleted", s.admin.DeletePod)}},
		{meanInterval: 10 * time.Second, faults: []fault{adminFault("Job deleted", s.admin.DeleteJob)}},
		{meanInterval: 10 * time.Second, faults: []fault{s.silentWatchFault("watches silent")}},
	}
}

// adminFault returns a fault in which an administrator acts, as soon as there is an object to act on.
func adminFault(class string, do func(context.Context) error) fault {
	return fault{class, 1, func(ctx context.Context, _ time.Duration, _ int) error {
		_ = fixture.Retry(ctx, do)
		return nil
	}}
}

// killFault sends SIGKILL to a program, which restarts a second later.
func killFault(class string, programs []*faults.Program) fault {
	return fault{class, 1, func(_ context.Context, _ time.Duration, victim int) error {
		programs[victim%len(programs)].Kill()
		return nil
	}}
}

// freezeFault suspends n programs at once, and resumes them.
func freezeFault(class string, longest time.Duration, programs []*faults.Program, n int) fault {
	return fault{class, longest, func(ctx context.Context, lasts time.Duration, victim int) error {
		var all sync.WaitGroup
		for i := range n {
			all.Go(func() { programs[(victim+i)%len(programs)].Freeze(ctx, lasts) })
		}
		all.Wait()
		return nil
	}}
}

// clockFault shifts the wall clocks of n programs by increasing hours in either direction, and then restores them.
func (s *testbed) clockFault(class string, programs []*faults.Program, n int) fault {
	return fault{class, 8 * time.Second, func(ctx context.Context, lasts time.Duration, victim int) error {
		hours, until := []int{1, -1}[victim/len(programs)%2], time.Now().Add(lasts)
		var errs []error
		for off := hours; time.Now().Before(until) && ctx.Err() == nil; off += hours {
			for i := range n {
				errs = append(errs, os.WriteFile(s.clockOf(programs[(victim+i)%len(programs)].Name), []byte(strconv.Itoa(off*3600)), 0o600))
			}
			faults.Pause(ctx, time.Second)
		}
		for i := range n {
			errs = append(errs, os.RemoveAll(s.clockOf(programs[(victim+i)%len(programs)].Name)))
		}
		return errors.Join(errs...)
	}}
}

// clockOf returns the file with a program's clock offset.
func (s *testbed) clockOf(program string) string { return filepath.Join(s.Dir(), "clock-"+program) }

// extraLeaderFault runs an extra controller without leader election.
func extraLeaderFault(class string, replica *faults.Replica) fault {
	return fault{class, 15 * time.Second, func(ctx context.Context, lasts time.Duration, _ int) error {
		ctx, cancel := context.WithTimeout(ctx, lasts)
		defer cancel()
		return replica.Supervise(ctx)
	}}
}

// killComponents kills one group of control plane components, and restarts them later.
func killComponents(class string, groups ...[]*cluster.Component) fault {
	return fault{class, 5 * time.Second, func(ctx context.Context, lasts time.Duration, victim int) error {
		group := groups[victim%len(groups)]
		for _, part := range group {
			part.Kill()
		}
		faults.Pause(ctx, lasts)
		errs := make([]error, len(group))
		var starting sync.WaitGroup // together, because an etcd waits for its peers
		for i, part := range group {
			starting.Go(func() { errs[i] = restart(ctx, part) })
		}
		starting.Wait()
		return errors.Join(errs...)
	}}
}

// restart restarts a control plane component that has exited or is about to. It retries, because a busy machine can
// time out.
func restart(ctx context.Context, part *cluster.Component) error {
	if part.Start(context.WithoutCancel(ctx)) == nil {
		return nil
	}
	return part.Start(context.WithoutCancel(ctx))
}

// stallFault suspends one group with its connections open, and then resumes it.
func stallFault(class string, groups ...[]*cluster.Component) fault {
	return fault{class, 8 * time.Second, func(ctx context.Context, lasts time.Duration, victim int) error {
		group := groups[victim%len(groups)]
		var errs []error
		for _, part := range group {
			errs = append(errs, part.Pause()) //nolint:contextcheck // it is done in a moment
		}
		faults.Pause(ctx, lasts)
		for _, part := range group {
			errs = append(errs, part.Resume())
		}
		return errors.Join(errs...)
	}}
}

// diskFullFault fills the disk of the first etcd member, which eventually exits. It then frees the space and restarts the
// member.
func (s *testbed) diskFullFault(class string) fault {
	return fault{class, 10 * time.Second, func(ctx context.Context, lasts time.Duration, _ int) error {
		filler := filepath.Join(s.disk, "filler")
		file, err := os.Create(filler)
		if err != nil {
			return err
		}
		if _, err := io.Copy(file, zeros{}); !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		faults.Pause(ctx, lasts)
		if err := errors.Join(file.Close(), os.Remove(filler)); err != nil {
			return err
		}
		return restart(ctx, s.Etcd)
	}}
}

type zeros struct{}

func (zeros) Read(to []byte) (int, error) { clear(to); return len(to), nil }

// upgradeFault reapplies the manifests, and restarts the controllers one at a time.
func (s *testbed) upgradeFault(class string, controllers []*faults.Program) fault {
	return fault{class, 10 * time.Second, func(ctx context.Context, lasts time.Duration, _ int) error {
		// The API server may still be reconnecting to etcd.
		err := fixture.Retry(context.WithoutCancel(ctx), func(ctx context.Context) error { return s.Install(ctx, s.tree) })
		if err != nil {
			return err
		}
		for _, c := range controllers {
			c.Terminate()
			faults.Pause(ctx, lasts/2)
		}
		return nil
	}}
}

// linkFault disrupts all traffic on one of the links.
func linkFault(class string, links []*faults.Link, disruption faults.LinkFault) fault {
	return fault{class, 4 * lease, func(ctx context.Context, lasts time.Duration, victim int) error {
		ctx, cancel := context.WithTimeout(ctx, lasts)
		defer cancel()
		links[victim%len(links)].Inject(ctx, disruption)
		<-ctx.Done()
		return nil
	}}
}

// requestFault makes a Proxy inject its request failures.
func requestFault(class string, proxies []*faults.Proxy) fault {
	return fault{class, 20 * time.Second, func(ctx context.Context, lasts time.Duration, _ int) error {
		for _, p := range proxies {
			p.SetFaultsDisabled(false)
		}
		faults.Pause(ctx, lasts)
		for _, p := range proxies {
			p.SetFaultsDisabled(true)
		}
		return nil
	}}
}
