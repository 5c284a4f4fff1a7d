package wire

// Questions about storage classes. Masters and mounts of earlier versions refuse them as unknown.
const (
	AskClasses   = "classes"   // ClassesArgs; ClassList
	AskEditClass = "editclass" // EditClassArgs; ClassInfo

	AskGetClass  = "getclass"  // ClassTreeArgs; GoalReply with Files and Dirs by the name of their class
	AskSetClass  = "setclass"  // ClassTreeArgs; GoalReply
	AskPlanClass = "planclass" // ClassTreeArgs; GoalReply with Plan: what AskSetClass would do

	AskSetArchive   = "setarchive"   // ClassTreeArgs; GoalReply with Chunks by ChunksChanged and ChunksUnchanged
	AskCheckArchive = "checkarchive" // ClassTreeArgs; GoalReply with Files and Chunks by state
)

// Keys of GoalReply.Chunks.
const (
	ChunksChanged   = "changed"
	ChunksUnchanged = "unchanged"
)

// The states of a storage class.
const (
	StateWrite   = "write"   // a chunk while it is first written
	StateKeep    = "keep"    // afterwards
	StateArchive = "archive" // the chunks of an archived file
	StateTrash   = "trash"   // the chunks of a file in the trash
)

// The actions of EditClassArgs.
const (
	ClassCreate = "create"
	ClassChange = "change"
	ClassRename = "rename"
	ClassCopy   = "copy"
	ClassRemove = "remove"
)

// ClassSpec defines a storage class. Write, Keep, Archive and Trash are label expressions. Only Keep is required: Write
// and Archive fall back on it, and Trash on Archive or Keep.
type ClassSpec struct {
	Write   string `json:"write,omitempty"`
	Keep    string `json:"keep"`
	Archive string `json:"archive,omitempty"`
	Trash   string `json:"trash,omitempty"`

	Mode      string `json:"mode"`       // "standard", "strict" or "loose", for expressions that name none
	AdminOnly bool   `json:"admin_only"` // only root may give the class to a file, or take it away

	ArchiveAfter   uint32 `json:"archive_after"`    // the age in seconds at which a file is archived
	ArchiveBy      string `json:"archive_by"`       // mtime, ctime, atime, or several with commas: the latest counts
	ArchiveMinSize uint64 `json:"archive_min_size"` // shorter files are not archived by age
	Reversible     bool   `json:"reversible"`       // an archived file that is not old enough returns to Keep
	TrashMin       uint32 `json:"trash_min"`        // Trash applies to files with at least this trash time, in seconds
}

// ClassUpdate has the fields of a ClassSpec that are to change. An empty expression undefines a state.
type ClassUpdate struct {
	Write          *string `json:"write,omitempty"`
	Keep           *string `json:"keep,omitempty"`
	Archive        *string `json:"archive,omitempty"`
	Trash          *string `json:"trash,omitempty"`
	Mode           *string `json:"mode,omitempty"`
	AdminOnly      *bool   `json:"admin_only,omitempty"`
	ArchiveAfter   *uint32 `json:"archive_after,omitempty"`
	ArchiveBy      *string `json:"archive_by,omitempty"`
	ArchiveMinSize *uint64 `json:"archive_min_size,omitempty"`
	Reversible     *bool   `json:"reversible,omitempty"`
	TrashMin       *uint32 `json:"trash_min,omitempty"`
}

// EditClassArgs changes the table of classes. The answer describes the class afterwards; of a removed one, before.
type EditClassArgs struct {
	Action string `json:"action"`
	Name   string `json:"name"`
	To     string `json:"to,omitempty"` // the new name, of ClassRename and ClassCopy
	// Update is that of ClassCreate and ClassChange. A new class archives by mtime after a day, unless it says otherwise.
	Update ClassUpdate `json:"update"`
	User   *Asker      `json:"user,omitempty"` // who asks; a mount puts it in
}

// ClassesArgs asks for the table of classes.
type ClassesArgs struct {
	User *Asker `json:"user,omitempty"` // who asks; a mount puts it in
}

// ClassInfo describes a storage class. Its expressions are in canonical form.
type ClassInfo struct {
	Number uint8  `json:"number"` // 1 to 9: that many copies, and the name is the number
	Name   string `json:"name"`
	ClassSpec
	Files  uint64       `json:"files"` // that have the class, without those in the trash
	Dirs   uint64       `json:"dirs"`
	Chunks uint64       `json:"chunks"` // of those files
	Size   uint64       `json:"size"`   // bytes in them, without copies
	States []ClassState `json:"states"` // those that are defined, in the order write, keep, archive, trash
	// UseHidden: Files, Dirs, Chunks and Size are 0, since the asker may not see what the whole cluster has.
	UseHidden bool `json:"use_hidden,omitempty"`
}

// InUse reports whether a file or directory outside the trash has the class.
func (c *ClassInfo) InUse() bool { return c.Files+c.Dirs > 0 }

// Unmet returns the first state that cannot be met, or nil.
func (c *ClassInfo) Unmet() *ClassState {
	for i := range c.States {
		if !c.States[i].Can {
			return &c.States[i]
		}
	}
	return nil
}

// ClassState says whether the connected chunkservers can meet one state of a class.
type ClassState struct {
	State  string `json:"state"`
	Rule   string `json:"rule"`
	Copies int    `json:"copies"`
	Strict bool   `json:"strict"`
	Can    bool   `json:"can_be_met"`
	Why    string `json:"why,omitempty"` // if it cannot
	Room   uint64 `json:"room"`          // bytes of files that still fit

	Code string `json:"code,omitempty"` // as in "ec(4,2)"; then Copies are those of short chunks and of overlays
}

// ClassList has all classes by number.
type ClassList struct {
	Classes []ClassInfo `json:"classes"`
}

// ClassTreeArgs is about the class of an inode or of a whole tree. It is answered in parts, as TreeArgs is.
type ClassTreeArgs struct {
	GoalArgs
	Class   string `json:"class,omitempty"`   // the name of the class to set
	Only    string `json:"only,omitempty"`    // change only what has this class
	Archive bool   `json:"archive,omitempty"` // of AskSetArchive: set; otherwise clear
}

// ClassPlan says what setting a class would do. GoalReply.Changed counts the inodes.
type ClassPlan struct {
	Class  ClassInfo `json:"class"`
	Size   uint64    `json:"size"`   // bytes in the files that would change
	Copy   uint64    `json:"copy"`   // bytes that would be copied between chunkservers
	Delete uint64    `json:"delete"` // bytes of copies that would be deleted

	// Recode is the bytes of Size that would be erasure-coded, or made copies again. Copy and Delete include their parts.
	Recode uint64 `json:"recode,omitempty"`

	Quotas []QuotaDemand `json:"quotas,omitempty"` // the limits of the real size in which more would count
}

// QuotaDemand is what a change needs of one quota. The change is refused if Need exceeds Left.
type QuotaDemand struct {
	Of   string `json:"of"`   // the path of a directory, "user ID" or "group ID"
	Need uint64 `json:"need"` // bytes of real size
	Left uint64 `json:"left"`
}
