package queue

// A Job can be deleted while its pods are still running, and a new replica then never sees that Job. The watch on pods
// therefore records them here by lock. A reconcile looks here for Jobs that may have pods without a hold, which the
// next holder would otherwise overlap.

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Pods indexes the gated pods that the watch shows as possibly running. Unlike the record of a Job, a new replica has it
// too. The zero value is ready to use. It is safe for concurrent use.
type Pods struct {
	mu   sync.Mutex
	jobs map[types.NamespacedName]map[types.UID]*v1alpha1.ObjectRef // by lock and pod
}

// Add records a pod of a Job that was granted a lock.
func (p *Pods) Add(lock types.NamespacedName, pod types.UID, job *v1alpha1.ObjectRef) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.jobs == nil {
		p.jobs = map[types.NamespacedName]map[types.UID]*v1alpha1.ObjectRef{}
	}
	if p.jobs[lock] == nil {
		p.jobs[lock] = map[types.UID]*v1alpha1.ObjectRef{}
	}
	p.jobs[lock][pod] = job
}

// Remove removes a pod from these locks.
func (p *Pods) Remove(locks []types.NamespacedName, pod types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, lock := range locks {
		delete(p.jobs[lock], pod)
		if len(p.jobs[lock]) == 0 {
			delete(p.jobs, lock)
		}
	}
}

// Jobs returns the Jobs of a lock's pods, by UID. The Jobs may be gone.
func (p *Pods) Jobs(lock types.NamespacedName) map[types.UID]*v1alpha1.ObjectRef {
	p.mu.Lock()
	defer p.mu.Unlock()
	jobs := map[types.UID]*v1alpha1.ObjectRef{}
	for _, job := range p.jobs[lock] {
		jobs[job.UID] = job
	}
	return jobs
}
