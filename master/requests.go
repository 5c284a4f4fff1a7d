package master

import (
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/inspect"
	"github.com/varvefs/varve/wire"
)

// A row of the table of requests has a handler and says who may ask, and when. The gate (gate.go) checks it when the
// request comes in. What a row does not allow is refused, or waits.
type row struct {
	handler handler
	allow   allow
	// confined says whether sessions with a credential may ask, and which inodes the request names (scopes.go). Every
	// row that mounts may use has it. It is checked again when the request has waited.
	confined *scope
	// also is what some requests of this kind are allowed beyond that.
	also func(*loop, *request) allow
	// needs are the features that every master must have, since each must be able to apply what is logged.
	needs wire.Features
}

// allow is a set of permissions.
type allow uint16

const (
	mounts       allow = 1 << iota // mounts may ask; a question, for the tools that work through them
	tools                          // programs that have the cluster key
	chunkservers                   // chunkservers

	readOnly  // changes nothing in the file system: read-only mounts may ask, too
	noSession // a mount may ask before it has opened a session
	inGrace   // cannot conflict with a mount that has not returned to a new leader yet
	anyMaster // a master that does not lead answers itself
	forward   // a master that does not lead has the leader answer
)

// requests has the row of each kind of message, but for wire.Admin, whose rows are in questions.
var requests = map[wire.Kind]*row{
	wire.KindWho: {
		handler: message((*loop).who),
		allow:   mounts | tools | readOnly | noSession | inGrace | anyMaster, confined: noInodes,
	},
	wire.KindClock: {
		handler: message((*loop).compareClocks),
		allow:   mounts | chunkservers | readOnly | inGrace | anyMaster, confined: noInodes,
	},
	wire.KindProbe: {handler: direct(answerProbe), allow: mounts | chunkservers, confined: noInodes},
	wire.KindFaults: {
		handler: message((*loop).faults), allow: mounts | chunkservers | readOnly | inGrace, confined: noInodes,
	},

	// Sessions and capabilities.
	wire.KindEnrol: {
		handler: message(enrol), allow: mounts | readOnly | noSession | inGrace | anyMaster, confined: noInodes,
	},
	wire.KindSessionOpen: {
		handler: message((*loop).sessionOpen), allow: mounts | readOnly | noSession | inGrace, confined: filtered,
	},
	wire.KindSessionClose: {
		handler: message((*loop).sessionClose), allow: mounts | readOnly | inGrace, confined: noInodes,
	},
	wire.KindPing: {handler: message((*loop).ping), allow: mounts | readOnly | inGrace, confined: noInodes},
	wire.KindKnowsNotes: {
		handler: message((*loop).knowsNotes), allow: mounts | readOnly | inGrace, confined: noInodes,
	},
	wire.KindActivity: {handler: message((*loop).activity), allow: mounts | readOnly | inGrace, confined: noInodes},
	wire.KindAcquire: {
		handler: message((*loop).acquire), allow: mounts, also: when(acquiresNoWrite, readOnly), confined: ofAcquire,
	},
	wire.KindRelease: {handler: message((*loop).release), allow: mounts | readOnly | inGrace, confined: noInodes},
	wire.KindLock: {
		handler: message((*loop).lock), allow: mounts | readOnly, also: when(unlocks, inGrace), confined: ofLock,
	},
	wire.KindLockCancel: {
		handler: message((*loop).lockCancel), allow: mounts | readOnly | inGrace, confined: noInodes,
	},

	// Names and attributes.
	wire.KindLookup:   {handler: message((*loop).lookup), allow: mounts | readOnly, confined: ofLookup},
	wire.KindReadDir:  {handler: message((*loop).readDir), allow: mounts | readOnly, confined: ofReadDir},
	wire.KindReadlink: {handler: message((*loop).readlink), allow: mounts | readOnly, confined: ofReadlink},
	wire.KindGetAttr: {
		handler: message((*loop).getAttr),
		allow:   mounts | readOnly, also: when(holdsAttr, inGrace), confined: ofGetAttr,
	},
	wire.KindGetXattr:    {handler: message((*loop).getXattr), allow: mounts | readOnly, confined: ofGetXattr},
	wire.KindListXattr:   {handler: message((*loop).listXattr), allow: mounts | readOnly, confined: ofListXattr},
	wire.KindReserve:     {handler: message((*loop).reserve), allow: mounts, confined: noInodes},
	wire.KindMake:        {handler: message((*loop).makeInode), allow: mounts, confined: ofMake},
	wire.KindLink:        {handler: message((*loop).link), allow: mounts, confined: ofLink},
	wire.KindSetAttr:     {handler: message((*loop).setAttr), allow: mounts, confined: ofSetAttr},
	wire.KindWasRead:     {handler: message((*loop).wasRead), allow: mounts, confined: filtered},
	wire.KindSetXattr:    {handler: message((*loop).setXattr), allow: mounts, confined: ofSetXattr},
	wire.KindRemoveXattr: {handler: message((*loop).removeXattr), allow: mounts, confined: ofRemoveXattr},
	wire.KindRemove:      {handler: message((*loop).remove), allow: mounts, confined: ofRemove},
	wire.KindRename:      {handler: message((*loop).rename), allow: mounts, confined: ofRename},

	// Data.
	wire.KindLayout: {handler: message((*loop).layout), allow: mounts | readOnly | inGrace, confined: ofLayout},
	wire.KindNextChunk: {
		handler: message((*loop).nextChunk), allow: mounts | readOnly | inGrace, confined: ofNextChunk,
	},
	wire.KindSmallFiles: {handler: message((*loop).expectSmall), allow: mounts | readOnly, confined: noInodes},
	wire.KindLease: {
		handler: message((*loop).lease), allow: mounts, also: when(holdsFiles, inGrace), confined: ofLease,
	},
	wire.KindLeaseFail: {
		handler: message((*loop).leaseFail), allow: mounts, also: when(holdsFiles, inGrace), confined: ofLeaseFail,
	},
	wire.KindNewParts: {
		handler: message(newParts), allow: mounts, also: when(holdsFiles, inGrace), confined: ofNewParts,
	},
	wire.KindSealStripe: {
		handler: message(sealStripe), allow: mounts, also: when(holdsFiles, inGrace), confined: ofSealStripe,
	},
	wire.KindHide: {
		handler: message(hide), allow: mounts, also: when(holdsFiles, inGrace), confined: ofHide,
	},
	wire.KindVerifyStripe: {handler: message(verifyStripe), allow: mounts | readOnly, confined: ofVerify},
	wire.KindCommit: {
		handler: message((*loop).commit), allow: mounts, also: when(holdsFiles, inGrace), confined: filtered,
	},

	// Space.
	wire.KindStatFS: {
		handler: message((*loop).statFS), allow: mounts | tools | readOnly | inGrace, confined: noInodes,
	},
	wire.KindStatDir:  {handler: message((*loop).statDir), allow: mounts | readOnly | inGrace, confined: ofStatDir},
	wire.KindBorrow:   {handler: message((*loop).borrow), allow: mounts | readOnly, confined: ofBorrow},
	wire.KindHasRoom:  {handler: message((*loop).hasRoom), allow: mounts | readOnly, confined: noInodes},
	wire.KindMakeRoom: {handler: message((*loop).makeRoom), allow: mounts, confined: noInodes},

	// Chunkservers.
	wire.KindRegister: {handler: message((*loop).register), allow: chunkservers | inGrace | anyMaster},
	wire.KindReport:   {handler: message((*loop).report), allow: chunkservers | inGrace | anyMaster},
	wire.KindBeat:     {handler: message((*loop).beat), allow: chunkservers | inGrace | anyMaster},
	wire.KindTrouble:  {handler: message((*loop).trouble), allow: chunkservers | inGrace | anyMaster},
	wire.KindDiskLoad: {handler: message((*loop).diskLoad), allow: chunkservers | inGrace | anyMaster},
	wire.KindAudit:    {handler: message(audit), allow: chunkservers | inGrace},
	wire.KindOldNotes: {handler: message((*loop).oldNotes), allow: chunkservers | inGrace},
}

// What most questions have in common.
const (
	inspects = mounts | tools | readOnly | inGrace // a user's tool looks at files
	modifies = mounts | tools                      // a user's tool changes them
	operates = tools | inGrace                     // an operator looks at the cluster or changes it
)

// questions has the row of each question of wire.Admin.
var questions = map[string]*row{
	// Files and trees.
	wire.AskFileInfo:  {handler: aboutInode(inspect.Tree.FileInfo), allow: inspects, confined: ofInode},
	wire.AskDirInfo:   {handler: aboutInode(inspect.Tree.DirInfo), allow: inspects, confined: ofInode},
	wire.AskCheckFile: {handler: aboutInode(inspect.Tree.CheckFile), allow: inspects, confined: ofInode},
	wire.AskGetGoal:   {handler: askFor((*loop).askGetGoal), allow: inspects, confined: ofTree},
	wire.AskCount:     {handler: question((*loop).askCount), allow: inspects, confined: ofTree},
	wire.AskPaths:     {handler: askFor((*loop).askPaths), allow: inspects, confined: ofPaths},
	wire.AskSustained: {handler: askFor((*loop).askSustained), allow: inspects, confined: ofMount},
	wire.AskSetGoal:   {handler: question((*loop).askSet), allow: modifies, confined: ofTree},
	wire.AskSet:       {handler: question((*loop).askSet), allow: modifies, confined: ofTree},
	wire.AskSetFlags: {
		handler: question((*loop).askSetFlags), allow: modifies, needs: wire.FileFlags, confined: ofTree,
	},
	wire.AskRepair:   {handler: askLater((*loop).askRepair), allow: modifies, confined: ofRepair},
	wire.AskCopyTree: {handler: sharing((*loop).askCopyTree), allow: modifies, confined: ofCopy},
	wire.AskShare:    {handler: sharing((*loop).askShare), allow: modifies, confined: ofShare},
	wire.AskDropCopy: {handler: sharing((*loop).askDropCopy), allow: modifies, confined: ofDrop},

	// Storage classes.
	wire.AskClasses: {handler: askFor(askClasses), allow: inspects, confined: ofMount},
	wire.AskEditClass: {
		handler: askLater(askEditClass), allow: modifies, needs: wire.Classes, confined: ofMount.forAdmins(),
	},
	wire.AskGetClass:     {handler: askLater(askGetClass), allow: inspects, confined: ofTree},
	wire.AskPlanClass:    {handler: askLater(askPlanClass), allow: inspects, confined: ofTree},
	wire.AskSetClass:     {handler: askLater(askSetClass), allow: modifies, confined: ofTree},
	wire.AskCheckArchive: {handler: askLater(askCheckArchive), allow: inspects, confined: ofTree},
	wire.AskSetArchive:   {handler: askLater(askSetArchive), allow: modifies, needs: wire.Classes, confined: ofTree},

	// Quotas.
	wire.AskGetQuota:   {handler: askFor((*loop).askGetQuota), allow: inspects, confined: ofQuota},
	wire.AskListQuotas: {handler: askFor((*loop).askListQuotas), allow: inspects, confined: ofMount},
	wire.AskSetQuota: {
		handler: askLater((*loop).askSetQuota),
		allow:   modifies | inGrace, needs: wire.Quotas, confined: ofQuota.forAdmins(),
	},

	// The trash.
	wire.AskTrashList:        {handler: withTrash(askFor(askTrashList)), allow: inspects, confined: ofTrashList},
	wire.AskTrashFiles:       {handler: askFor(askTrashFiles), allow: inspects, confined: ofMount},
	wire.AskTrashRestore:     {handler: withTrash(askLater(askTrashRestore)), allow: modifies, confined: ofTrashWork},
	wire.AskTrashRestoreSome: {handler: withTrash(askLater(askTrashRestore)), allow: modifies, confined: ofTrashWork},
	wire.AskTrashPurge:       {handler: withTrash(askLater(askTrashPurge)), allow: modifies, confined: ofTrashWork},
	wire.AskTrashPurgeSome:   {handler: withTrash(askLater(askTrashPurge)), allow: modifies, confined: ofTrashWork},

	// The state of the cluster.
	wire.AskStatus:     {handler: question((*loop).askStatus), allow: operates | anyMaster},
	wire.AskPast:       {handler: question((*loop).askPast), allow: operates | anyMaster},
	wire.AskEvents:     {handler: askLater(askEvents), allow: operates | anyMaster},
	wire.AskHistory:    {handler: question((*loop).askHistory), allow: operates | forward},
	wire.AskMissing:    {handler: askInSteps((*loop).listMissing), allow: operates | forward},
	wire.AskDrains:     {handler: ask(askDrains), allow: operates | forward},
	wire.AskDiskFiles:  {handler: askInSteps(listDiskFiles), allow: operates | forward},
	wire.AskOperations: {handler: question((*loop).askOperations), allow: operates | forward},
	wire.AskTop:        {handler: question((*loop).askTop), allow: operates | forward},
	wire.AskOpenFiles:  {handler: askInSteps((*loop).listOpenFiles), allow: operates | forward},
	wire.AskLocks:      {handler: askInSteps((*loop).listLocks), allow: operates | forward},
	wire.AskPath:       {handler: question((*loop).askPath), allow: operates},
	wire.AskCutOff:     {handler: ask((*loop).askCutOff), allow: operates},

	// Racks and labels.
	wire.AskTopology:     {handler: ask(askTopology), allow: operates},
	wire.AskLoadTopology: {handler: askLater(askLoadTopology), allow: operates},
	wire.AskSetRack:      {handler: askLater(askSetRack), allow: operates},
	wire.AskSetLabels:    {handler: askLater(askSetLabels), allow: operates},

	// Credentials and exports.
	wire.AskCredentials:      {handler: question(askCredentials), allow: operates},
	wire.AskAddCredential:    {handler: withRoot((*credentials.Manager).Add), allow: tools, needs: wire.Credentials},
	wire.AskChangeCredential: {handler: withRoot((*credentials.Manager).Change), allow: tools},
	wire.AskRevokeCredential: {handler: askLater(askRevokeCredential), allow: operates},
	wire.AskRotateCredential: {handler: askLater(askRotateCredential), allow: operates},
	wire.AskExports:          {handler: question(askExports), allow: operates},
	wire.AskLoadExports:      {handler: askLater(askLoadExports), allow: tools, needs: wire.Credentials},
	wire.AskCheckExports:     {handler: askLater(askCheckExports), allow: tools},

	// Changes of the cluster.
	wire.AskForget:     {handler: askLater((*loop).askForget), allow: operates},
	wire.AskForgetDisk: {handler: askLater((*loop).askForgetDisk), allow: operates},
	wire.AskUnknown:    {handler: askLater(askUnknown), allow: operates, needs: wire.Marks},
	wire.AskDrain:      {handler: askLater(askDrain), allow: operates, needs: wire.Drains},
	wire.AskMaintain:   {handler: askLater((*loop).askMaintain), allow: operates},
	wire.AskTLS:        {handler: askLater(askTLS), allow: operates},
	wire.AskKey:        {handler: askLater(askKey), allow: tools}, // after the grace time: else mounts seem away
	wire.AskLimits:     {handler: askLater(askLimits), allow: operates},
	wire.AskEndSession: {handler: askLater((*loop).askEndSession), allow: operates},
	wire.AskSnapshot:   {handler: question((*loop).askSaveImage), allow: operates},
	wire.AskHandover:   {handler: question((*loop).askHandover), allow: operates},
	wire.AskAddVoter:   {handler: question((*loop).askAdd), allow: operates},
	wire.AskDropVoter:  {handler: question((*loop).askRemove), allow: operates},
}
