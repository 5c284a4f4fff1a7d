// Package moosefs implements the tools of MooseFS, which the binary becomes when it is called by their names.
// Arguments, output and exit codes are those of the originals, since scripts depend on them; the work is done by the
// packages of Varve's own commands.
package moosefs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/mfscli"
	"github.com/varvefs/varve/cmd/varve/internal/mount"
)

// Tool is a name that a tool has in MooseFS, and what the binary does when it is called by it.
type Tool struct {
	Name    string
	command func(name string) *cobra.Command // with that tool's arguments; nil: there is none yet
	instead string                           // for a name without command: what there is for the same purpose
}

// Tools is the table of all these names, of versions 3 and 4. Packages install links and manual pages for those with a
// command.
func Tools() []Tool {
	return []Tool{
		{Name: "mfsmount", command: func(string) *cobra.Command { return mount.MfsmountCommand() }},

		{Name: "mfsgetgoal", command: getClassCommand},
		{Name: "mfssetgoal", command: goalAttribute.setter("GOAL[+|-]")},
		{Name: "mfscopygoal", command: copyClassCommand},
		{Name: "mfsrgetgoal", command: recursiveName(getClassCommand)},
		{Name: "mfsrsetgoal", command: recursiveName(goalAttribute.setter("GOAL[+|-]"))},
		{Name: "mfsgetsclass", command: getClassCommand},
		{Name: "mfssetsclass", command: setClassCommand},
		{Name: "mfscopysclass", command: copyClassCommand},
		{Name: "mfsxchgsclass", command: exchangeClassCommand},
		{Name: "mfslistsclass", command: listClassesCommand},
		{Name: "mfsscadmin", command: scadminCommand},
		{Name: "mfscreatesclass", command: createClassCommand},
		{Name: "mfsmodifysclass", command: modifyClassCommand},
		{Name: "mfsdeletesclass", command: deleteClassCommand},
		{Name: "mfsclonesclass", command: cloneClassCommand},
		{Name: "mfsrenamesclass", command: renameClassCommand},
		{Name: "mfsimportsclass", command: importClassesCommand},
		{Name: "mfscreatepattern"},
		{Name: "mfsdeletepattern"},
		{Name: "mfslistpattern"},

		{Name: "mfsfileinfo", command: fileInfoCommand},
		{Name: "mfsdirinfo", command: dirInfoCommand},
		{Name: "mfscheckfile", command: checkFileCommand},
		{Name: "mfsfilepaths", command: filePathsCommand},
		{Name: "mfsfilerepair", command: fileRepairCommand},
		{Name: "mfsappendchunks", command: func(string) *cobra.Command { return appendChunksCommand() }},

		{Name: "mfsgettrashtime", command: trashTimeAttribute.getter()},
		{Name: "mfssettrashtime", command: trashTimeAttribute.setter("SECONDS[+|-]")},
		{Name: "mfscopytrashtime", command: trashTimeAttribute.copier()},
		{Name: "mfsrgettrashtime", command: recursiveName(trashTimeAttribute.getter())},
		{Name: "mfsrsettrashtime", command: recursiveName(trashTimeAttribute.setter("SECONDS[+|-]"))},
		{Name: "mfsgettrashretention", command: retentionAttribute.getter()},
		{Name: "mfssettrashretention", command: retentionAttribute.setter("HOURS[+|-]")},
		{Name: "mfscopytrashretention", command: retentionAttribute.copier()},
		{Name: "mfstrashtool", instead: "'varve trash'"},
		{Name: "mfstrashlist", command: trashListCommand},
		{Name: "mfstrashrecover", command: trashWorkCommand("recover", (*admin.Target).TrashRestore)},
		{Name: "mfstrashpurge", command: trashWorkCommand("purge", (*admin.Target).TrashPurge)},
		{Name: "mfssustainedlist", command: sustainedCommand},

		{Name: "mfsgetquota", command: getQuotaCommand},
		{Name: "mfssetquota", command: setQuotaCommand},
		{Name: "mfsdelquota", command: delQuotaCommand},
		{Name: "mfscopyquota", command: copyQuotaCommand},

		{Name: "mfsmakesnapshot", command: func(string) *cobra.Command { return makeSnapshotCommand() }},
		{Name: "mfsrmsnapshot", command: func(string) *cobra.Command { return rmSnapshotCommand() }},

		{Name: "mfsgeteattr", command: getFlagsCommand},
		{Name: "mfsseteattr", command: changeFlagsCommand("set extra attributes of files and directories", "set", false)},
		{Name: "mfsdeleattr", command: changeFlagsCommand("delete extra attributes of files and directories", "delete", true)},
		{Name: "mfscopyeattr", command: copyFlagsCommand},

		{Name: "mfschkarchive", command: checkArchiveCommand},
		{Name: "mfssetarchive", command: setArchiveCommand},
		{Name: "mfsclrarchive", command: clearArchiveCommand},

		{Name: "mfsgetfacl", instead: "getfacl(1)"},
		{Name: "mfssetfacl", instead: "setfacl(1)"},
		{Name: "mfscli", command: mfscli.Command},
		{Name: "mfsmaster", instead: "'varve master'"},
		{Name: "mfschunkserver", instead: "'varve chunkd'"},
		{Name: "mfsmetalogger", instead: "'varve metalogger'"},
		{Name: "mfsmetadump", instead: "'varve inspect'"},
	}
}

// Implemented reports whether the tool exists in Varve.
func (t Tool) Implemented() bool { return t.command != nil }

// Command gives the command for a binary that is called by the name of a tool of MooseFS, or nil. A name of that
// kind that it does not know is an error, not 'varve': a script would take the help that this prints for success.
func Command(name string) *cobra.Command {
	if !strings.HasPrefix(name, "mfs") {
		return nil
	}
	tools := Tools()
	i := slices.IndexFunc(tools, func(t Tool) bool { return t.Name == name })
	if i < 0 {
		return missingCommand(Tool{Name: name})
	}
	if tools[i].command == nil {
		return missingCommand(tools[i])
	}
	return tools[i].command(name)
}

// missingCommand fails, whatever its arguments are.
func missingCommand(t Tool) *cobra.Command {
	instead := t.instead
	if instead == "" {
		instead = "'varve --help' for what there is"
	}
	return &cobra.Command{
		Use:                t.Name,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return fmt.Errorf("this tool is not there yet; see %s", instead)
		},
	}
}
