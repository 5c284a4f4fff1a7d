package system

import (
	"os"
	"path/filepath"
	"testing"
)

// TestMetaMount does with removed files what scripts for MooseFS do on its meta mount.
func TestMetaMount(t *testing.T) {
	c := start(t)
	meta := t.TempDir()
	mfsmount := filepath.Join(t.TempDir(), "mfsmount")
	if err := os.Symlink(program, mfsmount); err != nil {
		t.Fatal(err)
	}
	c.sh("T=" + meta + " mfsmount=" + mfsmount + " V=" + program + `; cd $M
		$mfsmount -m $T; trap "cd /; umount $T" EXIT
		findmnt -n -t fuse.varve $T | grep -q 'varvemeta#'; test "$(ls $T)" = "$(printf 'sustained\ntrash')"
		test $(ls $T/trash | wc -l) = 4097; test "$(stat -c %a $T $T/trash $T/trash/undel $T/sustained | tr '\n' ' ')" = "555 700 200 500 "
		removed() { printf "$T/trash/%03X/%08X|%s" $(($1 % 4096)) $1 "$2"; }

		mkdir -p s/d; chmod 751 s/d; echo one > s/d/f; chown 3:4 s/d/f; echo two > two; echo three > three; echo gone > gone; echo open > open
		f=$(removed $(stat -c %i s/d/f) 's|d|f'); two=$(removed $(stat -c %i two) two); three=$(removed $(stat -c %i three) three)
		gone=$(removed $(stat -c %i gone) gone); open=$(removed $(stat -c %i open) open)
		exec 7< open; rm -r s two three gone open
		until test -e "$open"; do sleep 0.01; done

		test "$(cat "$f")" = s/d/f; test "$(stat -c '%s %u:%g %a' "$f")" = "4 3:4 644"
		test "$(ls "${f%/*}")" = "$(printf "${f##*/}\nundel")"
		mv "$f" $T/trash/undel/; grep -qx one s/d/f; test "$(stat -c '%u:%g' s/d/f) $(stat -c %a s/d)" = "3:4 751"; test ! -e "$f"

		echo new/place > "$two"; test "$(cat "$two")" = new/place; ls "${two%/*}" | grep -q '|new|place$'
		mv "${two%|*}|new|place" $T/trash/undel/; grep -qx two new/place

		echo -n s/d/f > "$three"; fails mv "$three" $T/trash/undel/; grep -qx one s/d/f; echo s/d/f2 > "$three"; mv "$three" $T/trash/undel/; grep -qx three s/d/f2
		fails cp <(echo ../x) "$gone"; fails mv "$gone" $T/trash; test -e "$gone"; rm "$gone"; test ! -e "$gone"; test ! -e .trash/gone
		fails $V trash restore gone 2>&1 | grep -q "gone is not in the trash"

		$V trashtime set 2h "$open"; $V trashtime get --json "$open" | grep -q 7200; $V fileinfo "$open"
		rm "$open"; until test "$(ls $T/sustained)" = "$(printf %08X $(stat -L -c %i /proc/self/fd/7))|"; do sleep 0.01; done # $gone goes a moment later
		grep -qx open <&7; exec 7<&-
		fails setpriv --reuid 65534 --clear-groups ls $T/trash

		cd /; umount $T; $V mount -o ro,mfsmeta,mfsflattrash $T; rm $M/new/place
		until ls $T/trash | grep '|new|place$'; do sleep 0.01; done
		fails rm $T/trash/*place`)
}
