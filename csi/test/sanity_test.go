package test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/ginkgo/v2/types"
)

// unclaimed matches the reasons for which a case may be skipped.
var unclaimed = regexp.MustCompile(`(?i)^(GetCapacity|ListVolumes|GetSnapshot|Controller ?(Un)?Publish.*|(Controller)?Modify ?Volume|` +
	`ControllerGetNodeInfo|NodeGetInfo.controller_get_node_info field|` +
	`NodeExpandVolume|\w+Health|SNAPSHOT_ACCESSIBILITY_CONSTRAINTS|GroupControllerService|SnapshotMetadata\w*) not supported|` +
	`single node multi writer capability`)

func TestSanity(t *testing.T) {
	h := newSite(t).newHost("node")
	cfg := sanity.NewTestConfig()
	cfg.Address, cfg.ControllerAddress = "unix://"+h.socket, "unix://"+h.dir+"/controller.sock"
	cfg.TargetPath, cfg.StagingPath, cfg.SecretsFile = h.kubelet+"/target", h.kubelet+"/staging", h.dir+"/secrets.yaml"
	check(put(cfg.SecretsFile, fmt.Sprintf("CreateVolumeSecret: {secret: %s}\nNodeStageVolumeSecret: {secret: %[1]s}\n", secrets["secret"])))
	ginkgo.ReportAfterEach(func(r ginkgo.SpecReport) {
		if r.State == types.SpecStateSkipped && !unclaimed.MatchString(r.Failure.Message) {
			t.Errorf("%s was skipped: %s", r.FullText(), r.Failure.Message)
		}
	})
	if sanity.Test(t, cfg); !t.Failed() {
		h.awaitNothingLeft()
		h.wantClean()
	}
}
