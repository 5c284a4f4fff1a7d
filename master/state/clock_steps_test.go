package state

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

const testYear = 365 * 24 * 3600 * nanos

func (c *scene) step(by int64) {
	c.now += by
	c.do(&StepClock{By: by})
	c.kept = loaded(c.t, saved(c.t, c.kept))
}

func (c *scene) expireAfter(seconds int64) {
	c.now += seconds * nanos
	c.do(&Expire{Until: c.now, Max: 9})
}

// clockScene has the files a and b, with a trash time of 100 s.
func clockScene(t *testing.T) *scene {
	c := newScene(t, true)
	c.now += 50 * testYear
	c.do(&SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 100})
	c.make("/a", "/b")
	return c
}

func TestStepsLeaveTheTrashItsTime(t *testing.T) {
	for _, steps := range [][2]int64{{testYear, -testYear}, {-testYear, testYear}, {testYear, 0}, {-testYear, 0}} {
		c := clockScene(t)
		c.rm("/a")
		c.step(steps[0])
		c.expireAfter(50)
		c.rm("/b")
		c.step(steps[1])
		c.expireAfter(49)
		c.has("~/", "a", "b")
		c.expireAfter(2)
		c.has("~/", "b")
		c.expireAfter(50)
		c.has("~/")
	}
}

// An earlier version has let the time of the changelog jump ahead.
func TestStepBackFromAWrongYear(t *testing.T) {
	c := clockScene(t)
	c.rm("/a")
	c.now += testYear
	c.rm("/b")
	c.step(-testYear)
	c.expireAfter(99)
	c.has("~/", "a", "b")
	c.expireAfter(2)
	c.has("~/")
}

func TestStepsMoveDeadlines(t *testing.T) {
	c, user := clockScene(t), QuotaOf{UserQuota, 1}
	c.do(&SetQuota{Of: user, Limits: SoftLimit(0)})
	c.do(&QuotaPassed{[]PassedLimits{{user, SoftLimit(0)}}})
	c.do(&ServerSeen{ID: 1, Addr: "a"})
	c.do(&Maintain{ID: 1, On: true, Until: c.now + nanos})
	c.do(&BeginTerm{Epoch: 1, Recovered: true})
	for _, by := range []int64{testYear, -2 * testYear, testYear} {
		c.step(by)
		q, _ := c.kept.Quota(user)
		for i, at := range []int64{q.Passed[0], c.kept.Maintained()[0].Until, TermsOf(c.kept).RecoveredForDeadlines()} {
			if at < c.now-nanos || at > c.now+nanos {
				t.Errorf("step %d: deadline %d is %d ns away", by, i, at-c.now)
			}
		}
	}
}
