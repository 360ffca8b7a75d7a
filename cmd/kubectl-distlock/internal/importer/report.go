package importer

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// report prints what a step has done, and its warnings.
func (s *session) report(st step, o outcome) error {
	err := s.plugin.Printf("distlock.distlock.dev/%s (namespace %s): %s%s", st.name.Name, st.name.Namespace, describe(o), s.plugin.DryRunNote())
	for _, warning := range slices.Concat(s.exportWarnings(st), destinationWarnings(st, o)) {
		s.plugin.Infof("warning: DistLock %s %s", st.name, warning)
	}
	return err
}

func describe(o outcome) string {
	if o.after == nil {
		return "not created, because this key has no records or settings of its own"
	}
	var changes []string
	if o.created {
		changes = append(changes, "created")
	}
	if before, after := o.before.Status.FencingToken, o.after.Status.FencingToken; after > before {
		changes = append(changes, fmt.Sprintf("fencing token raised from %d to %d", before, after))
	}
	newRecords := sets.New(o.after.Status.Done...).Delete(o.before.Status.Done...)
	switch added := newRecords.Len(); {
	case added == 1:
		changes = append(changes, "1 record added")
	case added > 1:
		changes = append(changes, fmt.Sprintf("%d records added", added))
	}
	if len(changes) == 0 {
		return "unchanged"
	}
	return strings.Join(changes, ", ")
}

// exportWarnings describes what an import cannot carry over.
func (s *session) exportWarnings(st step) (warnings []string) {
	if st.exported == nil {
		return nil
	}
	status := st.exported.Status
	if slices.ContainsFunc(status.Holders, func(h v1alpha1.Hold) bool { return !protocol.IsPauseHold(h) }) {
		warnings = append(warnings, "was held at the export, and holds are not imported: make sure that the holder has stopped. If its run-once work has succeeded since, that work can run again")
	}
	for _, id := range pauseIDs(st.exported) {
		command := s.plugin.Qualify(fmt.Sprintf("kubectl distlock pause -n %s %s --id %s", st.name.Namespace, st.name.Name, id))
		warnings = append(warnings, "was paused at the export, and pauses are not imported: if it must stay paused, run this before you deploy its workloads, "+
			"and add --for if the pause had an end time: "+command)
	}
	if end := cooldownEnd(st.exported); end != "" {
		warnings = append(warnings, "was in a cooldown at the export, and cooldowns are not imported: if its work must not run again early, deploy its workloads no sooner than "+end)
	}
	if st.isAhead {
		warnings = append(warnings, fmt.Sprintf("has the token %d in the file, which is ahead of this machine's clock: if it has issued tokens since the export, "+
			"pass the greatest to kubectl distlock raise --to", st.token))
	}
	return warnings
}

// pauseIDs returns the IDs with which to recreate the pauses of an exported lock. It has a placeholder for each one that pause would reject.
func pauseIDs(l *v1alpha1.DistLock) (ids []string) {
	all := slices.Clone(l.Status.Holders)
	for _, w := range l.Status.Queue {
		all = append(all, v1alpha1.Hold{Ref: w.Ref})
	}
	for _, h := range all {
		if !protocol.IsPauseHold(h) {
			continue
		}
		id := protocol.PauseID(l.Name, h.Ref.Name)
		if len(validation.IsDNS1123Label(id)) > 0 {
			id = "ID"
		}
		ids = append(ids, id)
	}
	return ids
}

// cooldownEnd says when the cooldown of an exported lock ends, or returns "" if it has none. Unless the lock has stored when
// the cooldown began, all of it may have been left at the export.
func cooldownEnd(l *v1alpha1.DistLock) string {
	length := protocol.State{Spec: l.Spec, Status: l.Status}.CooldownRemaining(0)
	began := protocol.TimeOfToken(l.Status.TokenTimes, l.Status.FencingToken)
	switch {
	case length == 0:
		return ""
	case began.IsZero():
		return fmt.Sprintf("%s after the export", length)
	}
	return diagnosis.TimeText(began.Add(length))
}

// destinationWarnings describes what keeps the imported state from taking effect.
func destinationWarnings(st step, o outcome) (warnings []string) {
	if o.after == nil {
		return nil
	}
	spec := o.after.Spec
	if len(o.after.Status.Holders) > 0 {
		warnings = append(warnings, "is held in this cluster: its holders keep their tokens, and may be repeating work that the file records")
	}
	if st.exported == nil {
		return warnings
	}
	if hub := spec.Hub; hub != nil && st.exported.Spec.Hub == nil && !st.isKey {
		warnings = append(warnings, fmt.Sprintf("has the hub %s, and grants nothing while its token exceeds the hub's: remove spec.hub, or import the file there too", hub.Name))
	}
	if len(st.exported.Status.Done) > 0 && !protocol.RecordsWork(spec) {
		warnings = append(warnings, "has run-once records, but no spec.remember: set it before you deploy run-once work")
	}
	if len(o.dropped) > 0 {
		remedy := "raise spec.remember if it is below 100, or remove obsolete records with kubectl distlock forget, and import again"
		if spec.Hub != nil { // it cannot have spec.remember
			remedy = "remove obsolete records with kubectl distlock forget, and import again"
		}
		warnings = append(warnings, fmt.Sprintf("has no room for these records, so their work can run again: %s; %s", printable.Line(strings.Join(o.dropped, ", ")), remedy))
	}
	return warnings
}
