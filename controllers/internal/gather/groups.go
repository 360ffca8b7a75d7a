package gather

import (
	"context"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// addGroups adds the Jobs that may supersede each other, whatever their position.
func (rs *requestMaker) addGroups(ctx context.Context) error {
	rs.g.Observed.Groups = nil
	for _, contenders := range rs.Contenders.ContestedGroups(rs.g.Key) {
		var group []protocol.GroupMember
		for _, a := range contenders {
			if _, err := rs.requestOf(ctx, a); err != nil {
				return err
			}
			if job := rs.g.Jobs[a.UID]; job != nil && protocol.JobGroup(job) == a.Group {
				f := objects.FactsOf(job)
				rs.contested[a.UID] = true
				group = append(group, protocol.GroupMember{Object: job, Request: request.FromJob(job), Seen: a.Seen, Stopped: f.Stopped, WasGranted: f.Token != "", Ending: f.Decided})
			}
		}
		if len(group) > 1 {
			rs.g.Observed.Groups = append(rs.g.Observed.Groups, group)
		}
	}
	return nil
}

// InUnknownGroups returns the owners of the grouped Jobs that the watch has yet to show. It may not
// show the rest of their groups either.
func (g *Facts) InUnknownGroups() (owners []string) {
	for _, r := range g.Observed.Requests {
		if job := g.Jobs[r.Ref.UID]; r.Seen == unseen && job != nil && protocol.JobGroup(job) != "" {
			owners = append(owners, r.Owner)
		}
	}
	return owners
}
