package master

import (
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/inspect"
	"github.com/varvefs/varve/master/internal/snapkeeper"
	"github.com/varvefs/varve/wire"
)

// A row of the table of requests has a handler and says who may ask, and when. The gate (gate.go) checks it when the
// request comes in. What a row does not allow is refused, or waits.
type row struct {
	handler handler
	allow   allow
	// confined says whether sessions with a credential may ask, and which inodes the request names. Every
	// row that mounts may use has it. It is checked again when the request has waited.
	confined *confine.Scope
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
		allow:   mounts | tools | readOnly | noSession | inGrace | anyMaster, confined: confine.NoInodes,
	},
	wire.KindClock: {
		handler: message((*loop).compareClocks),
		allow:   mounts | chunkservers | readOnly | inGrace | anyMaster, confined: confine.NoInodes,
	},
	wire.KindProbe: {handler: direct(answerProbe), allow: mounts | chunkservers, confined: confine.NoInodes},
	wire.KindAddresses: {
		handler: message((*loop).serverAddresses),
		allow:   mounts | chunkservers | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindFaults: {
		handler: message((*loop).faults), allow: mounts | chunkservers | readOnly | inGrace, confined: confine.NoInodes,
	},

	// Sessions and capabilities.
	wire.KindEnrol: {
		handler: message((*loop).enrol),
		allow:   mounts | readOnly | noSession | inGrace | anyMaster, confined: confine.NoInodes,
	},
	wire.KindSessionOpen: {
		handler: message((*loop).sessionOpen),
		allow:   mounts | readOnly | noSession | inGrace, confined: confine.Filtered,
	},
	wire.KindSessionClose: {
		handler: message((*loop).sessionClose), allow: mounts | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindPing: {handler: message((*loop).ping), allow: mounts | readOnly | inGrace, confined: confine.NoInodes},
	wire.KindKnowsNotes: {
		handler: message((*loop).knowsNotes), allow: mounts | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindActivity: {
		handler: message((*loop).activity), allow: mounts | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindAcquire: {
		handler: message((*loop).acquire),
		allow:   mounts, also: when(acquiresNoWrite, readOnly), confined: confine.OfAcquire,
	},
	wire.KindAcquireChunk: {handler: message((*loop).acquireChunk), allow: mounts, confined: confine.OfChunk},
	wire.KindRelease: {
		handler: message((*loop).release), allow: mounts | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindHold: {handler: message((*loop).hold), allow: mounts, needs: wire.Release5, confined: confine.OfHold},
	wire.KindLock: {
		handler: message((*loop).lock),
		allow:   mounts | readOnly, also: when(unlocks, inGrace), confined: confine.OfLock,
	},
	wire.KindLockCancel: {
		handler: message((*loop).lockCancel), allow: mounts | readOnly | inGrace, confined: confine.NoInodes,
	},

	// Names and attributes.
	wire.KindLookup:   {handler: message((*loop).lookup), allow: mounts | readOnly, confined: confine.OfLookup},
	wire.KindReadDir:  {handler: message((*loop).readDir), allow: mounts | readOnly, confined: confine.OfReadDir},
	wire.KindReadlink: {handler: message((*loop).readlink), allow: mounts | readOnly, confined: confine.OfReadlink},
	wire.KindGetAttr: {
		handler: message((*loop).getAttr),
		allow:   mounts | readOnly, also: when((*loop).holdsAttr, inGrace), confined: confine.OfGetAttr,
	},
	wire.KindRevalidate: {handler: message((*loop).revalidate), allow: mounts | readOnly, confined: confine.Filtered},
	wire.KindGetXattr:   {handler: message((*loop).getXattr), allow: mounts | readOnly, confined: confine.OfGetXattr},
	wire.KindListXattr: {
		handler: message((*loop).listXattr), allow: mounts | readOnly, confined: confine.OfListXattr,
	},
	wire.KindReserve:     {handler: message((*loop).reserve), allow: mounts, confined: confine.NoInodes},
	wire.KindMake:        {handler: message((*loop).makeInode), allow: mounts, confined: confine.OfMake},
	wire.KindLink:        {handler: message((*loop).link), allow: mounts, confined: confine.OfLink},
	wire.KindSetAttr:     {handler: message((*loop).setAttr), allow: mounts, confined: confine.OfSetAttr},
	wire.KindWasRead:     {handler: message((*loop).wasRead), allow: mounts, confined: confine.Filtered},
	wire.KindSetXattr:    {handler: message((*loop).setXattr), allow: mounts, confined: confine.OfSetXattr},
	wire.KindRemoveXattr: {handler: message((*loop).removeXattr), allow: mounts, confined: confine.OfRemoveXattr},
	wire.KindRemove:      {handler: message((*loop).remove), allow: mounts, confined: confine.OfRemove},
	wire.KindRename:      {handler: message((*loop).rename), allow: mounts, confined: confine.OfRename},

	// Data.
	wire.KindLayout: {handler: message((*loop).layout), allow: mounts | readOnly | inGrace, confined: confine.OfLayout},
	wire.KindFirstChunks: {
		handler: message((*loop).firstChunks), allow: mounts | readOnly, confined: confine.OfFirstChunks,
	},
	wire.KindLocateChunks: {
		handler: message((*loop).locateChunks), allow: mounts | readOnly, confined: confine.OfLocateChunks,
	},
	wire.KindReadTail: {handler: message((*loop).readTail), allow: mounts | readOnly, confined: confine.OfReadTail},
	wire.KindNextChunk: {
		handler: message((*loop).nextChunk), allow: mounts | readOnly | inGrace, confined: confine.OfNextChunk,
	},
	wire.KindListDelta:  {handler: message((*loop).listDelta), allow: mounts | readOnly, confined: confine.OfListDelta},
	wire.KindReceive:    {handler: message((*loop).receive), allow: mounts, confined: confine.KeyOnly},
	wire.KindSmallFiles: {handler: message((*loop).expectSmall), allow: mounts | readOnly, confined: confine.NoInodes},
	wire.KindLease: {
		handler: message((*loop).lease), allow: mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.OfLease,
	},
	wire.KindLeaseFail: {
		handler: message((*loop).leaseFail),
		allow:   mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.OfLeaseFail,
	},
	wire.KindNewParts: {
		handler: message((*loop).newParts), allow: mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.OfNewParts,
	},
	wire.KindSealStripe: {
		handler: message((*loop).sealStripe), allow: mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.OfSealStripe,
	},
	wire.KindHide: {
		handler: message((*loop).hide), allow: mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.OfHide,
	},
	wire.KindVerifyStripe: {handler: message((*loop).verifyStripe), allow: mounts | readOnly, confined: confine.OfVerify},
	wire.KindCommit: {
		handler: message((*loop).commit), allow: mounts, also: when((*loop).holdsFiles, inGrace), confined: confine.Filtered,
	},

	// Space.
	wire.KindStatFS: {
		handler: message((*loop).statFS), allow: mounts | tools | readOnly | inGrace, confined: confine.NoInodes,
	},
	wire.KindStatDir: {
		handler: message((*loop).statDir), allow: mounts | readOnly | inGrace, confined: confine.OfStatDir,
	},
	wire.KindBorrow:   {handler: message((*loop).borrow), allow: mounts | readOnly, confined: confine.OfBorrow},
	wire.KindHasRoom:  {handler: message((*loop).hasRoom), allow: mounts | readOnly, confined: confine.NoInodes},
	wire.KindMakeRoom: {handler: message((*loop).makeRoom), allow: mounts, confined: confine.NoInodes},

	// Chunkservers.
	wire.KindRegister: {handler: message((*loop).register), allow: chunkservers | inGrace | anyMaster},
	wire.KindReport:   {handler: message((*loop).report), allow: chunkservers | inGrace | anyMaster},
	wire.KindBeat:     {handler: message((*loop).beat), allow: chunkservers | inGrace | anyMaster},
	wire.KindTrouble:  {handler: message((*loop).trouble), allow: chunkservers | inGrace | anyMaster},
	wire.KindDiskLoad: {handler: message((*loop).diskLoad), allow: chunkservers | inGrace | anyMaster},
	wire.KindCharge:   {handler: message((*loop).charge), allow: chunkservers | inGrace},
	wire.KindAudit:    {handler: message((*loop).audit), allow: chunkservers | inGrace},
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
	wire.AskFileInfo:  {handler: aboutInode(inspect.Tree.FileInfo), allow: inspects, confined: confine.OfInode},
	wire.AskDirInfo:   {handler: askLater((*loop).askDirInfo), allow: inspects, confined: confine.OfInode},
	wire.AskCheckFile: {handler: aboutInode(inspect.Tree.CheckFile), allow: inspects, confined: confine.OfInode},
	wire.AskGetGoal:   {handler: askLater((*loop).askGetGoal), allow: inspects, confined: confine.OfTree},
	wire.AskCount:     {handler: question((*loop).askCount), allow: inspects, confined: confine.OfTree},
	wire.AskPaths:     {handler: askFor((*loop).askPaths), allow: inspects, confined: confine.OfPaths},
	wire.AskLostWrites: {
		handler: askFor((*loop).askLostWrites), allow: mounts | readOnly | inGrace, confined: confine.Filtered,
	},
	wire.AskSustained: {handler: askFor((*loop).askSustained), allow: inspects, confined: confine.OfMount},
	wire.AskSetGoal:   {handler: question((*loop).askSet), allow: modifies, confined: confine.OfTree},
	wire.AskSet:       {handler: question((*loop).askSet), allow: modifies, confined: confine.OfTree},
	wire.AskSetFlags: {
		handler: question((*loop).askSetFlags), allow: modifies, needs: wire.FileFlags, confined: confine.OfTree,
	},
	wire.AskRepair:   {handler: askLater((*loop).askRepair), allow: modifies, confined: confine.OfRepair},
	wire.AskCopyTree: {handler: sharing((*loop).askCopyTree), allow: modifies, confined: confine.OfCopy},
	wire.AskCompare:  {handler: askLater((*loop).askCompare), allow: inspects &^ inGrace, confined: confine.OfCompare},
	wire.AskShare:    {handler: sharing((*loop).askShare), allow: modifies, confined: confine.OfShare},
	wire.AskDropCopy: {handler: sharing((*loop).askDropCopy), allow: modifies, confined: confine.OfDrop},
	wire.AskFind:     {handler: askLater((*loop).askFind), allow: mounts | readOnly, confined: confine.OfFind},
	wire.AskDelete:   {handler: askLater((*loop).askDelete), allow: mounts, confined: confine.OfFind},

	// Read-only snapshots.
	wire.AskSnapList:  {handler: aboutSnaps((*snapkeeper.Keeper).List), allow: inspects, confined: confine.OfSnaps},
	wire.AskSnapSpace: {handler: aboutSnaps((*snapkeeper.Keeper).Space), allow: inspects, confined: confine.OfSnaps},
	wire.AskSnapDiff: {
		handler: aboutSnaps((*snapkeeper.Keeper).Diff), allow: inspects &^ inGrace, confined: confine.OfSnaps,
	},
	wire.AskSnapCreate: {
		handler: firstSnap(aboutSnaps((*snapkeeper.Keeper).Create)), allow: modifies, confined: confine.OfSnaps.ForAdmins(),
	},
	wire.AskSnapPolicy: {
		handler: firstSnap(aboutSnaps((*snapkeeper.Keeper).SetPolicy)), allow: modifies, confined: confine.OfSnaps.ForAdmins(),
	},
	wire.AskSnapRemove: {
		handler: aboutSnaps((*snapkeeper.Keeper).Remove), allow: modifies, confined: confine.OfSnaps.ForAdmins(),
	},
	wire.AskSnapHold: {
		handler: aboutSnaps((*snapkeeper.Keeper).Hold), allow: modifies, confined: confine.OfSnaps.ForAdmins(),
	},

	wire.AskFeedReport: {handler: askFor((*loop).askFeedReport), allow: mounts | inGrace, confined: confine.KeyOnly},

	// Mirrors.
	wire.AskMirrorList:     {handler: aboutMirrors((*snapkeeper.Mirrors).List), allow: inspects, confined: confine.KeyOnly},
	wire.AskMirrorGet:      {handler: aboutMirrors((*snapkeeper.Mirrors).Get), allow: inspects &^ tools, confined: confine.KeyOnly},
	wire.AskMirrorVerified: {handler: aboutMirrors((*snapkeeper.Mirrors).Verified), allow: mounts, confined: confine.KeyOnly},
	wire.AskMirrorClaim:    {handler: aboutMirrors((*snapkeeper.Mirrors).Claim), allow: mounts, confined: confine.KeyOnly},
	wire.AskMirrorReport:   {handler: aboutMirrors((*snapkeeper.Mirrors).Report), allow: mounts | inGrace, confined: confine.KeyOnly},
	wire.AskMirrorStep:     {handler: aboutMirrors((*snapkeeper.Mirrors).Step), allow: mounts, confined: confine.KeyOnly},
	wire.AskLostChunks:     {handler: askInSteps((*loop).listLost), allow: tools | readOnly},
	wire.AskHealChunk:      {handler: askLater((*loop).askHeal), allow: tools, needs: wire.Release5},
	wire.AskMirrorSet: {
		handler: firstSnap(aboutMirrors((*snapkeeper.Mirrors).Set)), allow: mounts, needs: wire.Mirrors, confined: confine.KeyOnly,
	},

	// Storage classes.
	wire.AskClasses: {handler: askFor((*loop).askClasses), allow: inspects, confined: confine.OfMount},
	wire.AskEditClass: {
		handler: askLater((*loop).askEditClass),
		allow:   modifies, needs: wire.Classes, confined: confine.OfMount.ForAdmins(),
	},
	wire.AskGetClass:     {handler: askLater((*loop).askGetClass), allow: inspects, confined: confine.OfTree},
	wire.AskPlanClass:    {handler: askLater((*loop).askPlanClass), allow: inspects, confined: confine.OfTree},
	wire.AskSetClass:     {handler: askLater((*loop).askSetClass), allow: modifies, confined: confine.OfTree},
	wire.AskCheckArchive: {handler: askLater((*loop).askCheckArchive), allow: inspects, confined: confine.OfTree},
	wire.AskSetArchive: {
		handler: askLater((*loop).askSetArchive), allow: modifies, needs: wire.Classes, confined: confine.OfTree,
	},

	// Quotas.
	wire.AskGetQuota:   {handler: askFor((*loop).askGetQuota), allow: inspects, confined: confine.OfQuota},
	wire.AskUsage:      {handler: askFor((*loop).askUsage), allow: inspects, confined: confine.OfMount},
	wire.AskListQuotas: {handler: askFor((*loop).askListQuotas), allow: inspects, confined: confine.OfMount},
	wire.AskSetQuota: {
		handler: askLater((*loop).askSetQuota),
		allow:   modifies | inGrace, needs: wire.Quotas, confined: confine.OfQuota.ForAdmins(),
	},

	// The trash.
	wire.AskTrashList: {
		handler: withTrash(askFor((*loop).askTrashList)), allow: inspects, confined: confine.OfTrashList,
	},
	wire.AskTrashFiles: {handler: askFor((*loop).askTrashFiles), allow: inspects, confined: confine.OfMount},
	wire.AskTrashRestore: {
		handler: withTrash(askLater((*loop).askTrashRestore)), allow: modifies, confined: confine.OfTrashWork,
	},
	wire.AskTrashRestoreSome: {
		handler: withTrash(askLater((*loop).askTrashRestore)), allow: modifies, confined: confine.OfTrashWork,
	},
	wire.AskTrashPurge: {
		handler: withTrash(askLater((*loop).askTrashPurge)), allow: modifies, confined: confine.OfTrashWork,
	},
	wire.AskTrashPurgeSome: {
		handler: withTrash(askLater((*loop).askTrashPurge)), allow: modifies, confined: confine.OfTrashWork,
	},

	// The state of the cluster.
	wire.AskStatus:     {handler: question((*loop).askStatus), allow: operates | anyMaster},
	wire.AskPast:       {handler: question((*loop).askPast), allow: operates | anyMaster},
	wire.AskEvents:     {handler: askLater((*loop).askEvents), allow: operates | anyMaster},
	wire.AskHistory:    {handler: question((*loop).askHistory), allow: operates | forward},
	wire.AskMissing:    {handler: askInSteps((*loop).listMissing), allow: operates | forward},
	wire.AskDrains:     {handler: ask((*loop).askDrains), allow: operates | forward},
	wire.AskDiskFiles:  {handler: askInSteps((*loop).listDiskFiles), allow: operates | forward},
	wire.AskOperations: {handler: question((*loop).askOperations), allow: operates | forward},
	wire.AskTop:        {handler: question((*loop).askTop), allow: operates | forward},
	wire.AskOpenFiles:  {handler: askInSteps((*loop).listOpenFiles), allow: operates | forward},
	wire.AskLocks:      {handler: askInSteps((*loop).listLocks), allow: operates | forward},
	wire.AskPath:       {handler: question((*loop).askPath), allow: operates},
	wire.AskCutOff:     {handler: ask((*loop).askCutOff), allow: operates},

	// Racks and labels.
	wire.AskTopology:     {handler: ask((*loop).askTopology), allow: operates},
	wire.AskLoadTopology: {handler: askLater((*loop).askLoadTopology), allow: operates},
	wire.AskSetRack:      {handler: askLater((*loop).askSetRack), allow: operates},
	wire.AskSetLabels:    {handler: askLater((*loop).askSetLabels), allow: operates},

	// Credentials and exports.
	wire.AskCredentials:      {handler: question((*loop).askCredentials), allow: operates},
	wire.AskAddCredential:    {handler: withRoot((*credentials.Manager).Add), allow: tools, needs: wire.Credentials},
	wire.AskChangeCredential: {handler: withRoot((*credentials.Manager).Change), allow: tools},
	wire.AskRevokeCredential: {handler: askLater((*loop).askRevokeCredential), allow: operates},
	wire.AskRotateCredential: {handler: askLater((*loop).askRotateCredential), allow: operates},
	wire.AskExports:          {handler: question((*loop).askExports), allow: operates},
	wire.AskLoadExports:      {handler: askLater((*loop).askLoadExports), allow: tools, needs: wire.Credentials},
	wire.AskCheckExports:     {handler: askLater((*loop).askCheckExports), allow: tools},

	wire.AskAddMirrorCredential:  {handler: withRoot((*credentials.Manager).Add), allow: tools, needs: wire.Mirrors},
	wire.AskAddLimitedCredential: {handler: withRoot((*credentials.Manager).Add), allow: tools, needs: wire.Release5},
	wire.AskLimitCredential:      {handler: withRoot((*credentials.Manager).Change), allow: tools, needs: wire.Release5},

	// Disks that wait for their logs.
	wire.AskLogRisks:    {handler: askLater((*loop).listLogRisks), allow: operates},
	wire.AskDiscardLogs: {handler: askLater((*loop).askDiscardLogs), allow: operates},

	// Changes of the cluster.
	wire.AskForget:     {handler: askLater((*loop).askForget), allow: operates},
	wire.AskForgetDisk: {handler: askLater((*loop).askForgetDisk), allow: operates},
	wire.AskUnknown:    {handler: askLater((*loop).askUnknown), allow: operates, needs: wire.Marks},
	wire.AskDrain:      {handler: askLater((*loop).askDrain), allow: operates, needs: wire.Drains},
	wire.AskMaintain:   {handler: askLater((*loop).askMaintain), allow: operates},
	wire.AskTLS:        {handler: askLater((*loop).askTLS), allow: operates},
	wire.AskKey:        {handler: askLater((*loop).askKey), allow: tools}, // after the grace time: else mounts seem away
	wire.AskLimits:     {handler: askLater((*loop).askLimits), allow: operates},
	wire.AskEndSession: {handler: askLater((*loop).askEndSession), allow: operates},
	wire.AskSnapshot:   {handler: question((*loop).askSaveImage), allow: operates},
	wire.AskHandover:   {handler: question((*loop).askHandover), allow: operates},
	wire.AskAddVoter:   {handler: question((*loop).askAdd), allow: operates},
	wire.AskDropVoter:  {handler: question((*loop).askRemove), allow: operates},
}
